// Command skiff-backup does one job of package backupjob: it backs up or restores a volume, or maintains a repository. As a
// process of its own, it costs nothing between jobs, and no volume or repository can take the node down with it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/chans"
	"skiff/internal/files/objectstore"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type job struct {
	backupjob.Task
	repo *restic.Repository
	// answers reads what the parent writes.
	answers *json.Decoder
	stream  *os.File
	// files and bytes are the progress.
	files, bytes atomic.Int64
}

func run() error {
	j := &job{answers: json.NewDecoder(os.Stdin)}
	if err := j.answers.Decode(&j.Task); err != nil {
		return fmt.Errorf("this program is a part of skiff, see `skiff volume --help`: %w", err)
	}
	runtime.GOMAXPROCS(5) // more than ever compute, so that the connection and the timer of a freeze do not wait for them
	limitMemory(j.MaxMemory)
	setPriority(j.Background)
	if j.Dir == "" && j.Operation != backupjob.Maintain {
		j.stream = os.NewFile(backupjob.StreamFD, "stream")
	}
	_ = unix.SetNonblock(backupjob.SessionFD, true) // otherwise, it takes a thread
	session, err := backupjob.Connect(os.NewFile(backupjob.SessionFD, "session"))
	if err != nil {
		return err
	}
	if j.repo = (&restic.Repository{Store: session.Store(), Key: j.Key}); j.Repository != "" {
		j.repo.Store = objectstore.Directory{Path: j.Repository}
	}
	ctx, cancel := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer cancel()
	go func() {
		<-session.Closed
		cancel()
	}()
	go j.report(ctx, session)
	result, err := j.do(ctx)
	if err != nil {
		result.Error = err.Error()
	}
	return session.Finish(ctx, result)
}

func (j *job) report(ctx context.Context, session *backupjob.Session) {
	for last := (backupjob.Progress{}); chans.Sleep(ctx, time.Second); {
		if now := (backupjob.Progress{Files: j.files.Load(), Bytes: j.bytes.Load()}); now != last || j.Operation == backupjob.Maintain && j.Repository != "" {
			last, _ = now, session.Report(ctx, now) // the job notices if the connection is lost
		}
	}
}

func (j *job) do(ctx context.Context) (r backupjob.Result, err error) {
	if j.Operation == backupjob.Maintain {
		r.Health, err = j.repo.Maintain(ctx, j.Maintenance, j.TempDir)
		return r, err
	}
	blobs, err := j.repo.Blobs(ctx, j.TempDir)
	if err != nil {
		return r, err
	}
	switch j.Operation {
	case backupjob.Backup:
		return j.backup(ctx, blobs.NewWriter(ctx))
	case backupjob.Restore:
		return j.restore(ctx, blobs)
	case backupjob.List, backupjob.Dump:
		return r, j.read(ctx, blobs)
	}
	return r, fmt.Errorf("unknown operation %q: upgrade the node", j.Operation)
}

// ask sends backupjob.Quiesce or backupjob.Resume to the parent.
func (j *job) ask(request string) (q backupjob.Quiesced, err error) {
	fmt.Println(request)
	if err = j.answers.Decode(&q); q.Error != "" {
		err = errors.New(q.Error)
	}
	return q, err
}

// limitMemory makes this process the first that the kernel ends. Most of its heap is buffers, which are cheap to collect often.
func limitMemory(most uint64) {
	debug.SetGCPercent(25)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // anybody may raise it
	if most > 0 {
		_ = unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: most, Max: most})
	}
}

// setPriority sets the priorities for CPU and disk, which Linux has for each thread. The disk's class stays best-effort,
// because a busy application would starve an idle one.
func setPriority(low bool) {
	const process, bestEffort = 1, 2 << 13 // ioprio_set(2)
	nice, level := 0, 4
	if low {
		nice, level = 19, 7
	}
	threads, _ := os.ReadDir("/proc/self/task") // the job also works without all this
	for _, t := range threads {
		id, _ := strconv.Atoi(t.Name())
		_ = unix.Setpriority(unix.PRIO_PROCESS, id, nice)
		_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, process, uintptr(id), uintptr(bestEffort|level))
	}
}
