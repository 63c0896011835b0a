package logs

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/podfile"
)

const (
	// checkPeriod is how often all logs are checked and old files are compressed.
	checkPeriod = 10 * time.Second
	// writePause is the delay between a write to a log and the check of its size. A shorter delay
	// keeps logs closer to the size limit, but costs more for containers that write all the time.
	writePause = 50 * time.Millisecond
)

// Reopener makes a runtime reopen a log file after it was renamed.
type Reopener interface {
	ReopenContainerLog(context.Context, *runtimeapi.ReopenContainerLogRequest) (*runtimeapi.ReopenContainerLogResponse, error)
}

// RotatorConfig configures a Rotator.
type RotatorConfig struct {
	// MaxSize is the size in bytes at which a log is rotated. MaxFiles is the number of files to
	// keep per log, including the current one. It must be at least 2.
	MaxSize  int64
	MaxFiles int
	Runtime  Reopener
	// Each calls fn with every running container.
	Each func(fn func(id, path string))
	Log  *slog.Logger
}

// Rotator rotates container logs, so that they do not fill the disk, however fast they grow. It is
// notified of writes. It may remove old files before they are compressed, so that containers never
// wait for compression.
type Rotator struct {
	cfg    RotatorConfig
	writes *writeWatcher // nil if the kernel cannot report writes

	mu sync.Mutex
	// rotated are the logs that may have files to compress.
	rotated map[string]bool
	// failures limits how often failed rotations are logged.
	failures rate.Sometimes
}

// NewRotator returns a Rotator. Call Run to start it.
func NewRotator(cfg RotatorConfig) *Rotator {
	r := &Rotator{cfg: cfg, rotated: map[string]bool{}, failures: rate.Sometimes{Interval: time.Minute}}
	var err error
	if r.writes, err = newWriteWatcher(); err != nil {
		cfg.Log.Warn("cannot watch container logs for writes, fast-growing logs may exceed the size limit", "err", err)
	}
	return r
}

// Run rotates logs until ctx is canceled.
func (r *Rotator) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	if r.writes != nil {
		defer r.writes.close()
		wg.Go(func() { r.follow(ctx) })
	}
	for {
		r.Check(ctx)
		r.compressOld(ctx, checkPeriod)
		if !chans.Sleep(ctx, chans.UntilTick(checkPeriod)) {
			return ctx.Err()
		}
	}
}

// Started starts watching the log of a new container.
func (r *Rotator) Started(id, path string) { r.watch(logFile{id, path}) }

func (r *Rotator) watch(l logFile) {
	if r.writes != nil {
		r.writes.watch(l)
	}
}

// follow checks logs after they were written to.
func (r *Rotator) follow(ctx context.Context) {
	for {
		grown, err := r.writes.next()
		if err != nil {
			return // closed
		}
		if !chans.Sleep(ctx, writePause) {
			return
		}
		for _, l := range grown {
			r.check(ctx, l)
		}
	}
}

// Check checks every log once.
func (r *Rotator) Check(ctx context.Context) {
	r.cfg.Each(func(id, path string) { r.check(ctx, logFile{id, path}) })
}

func (r *Rotator) check(ctx context.Context, l logFile) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ctx.Err() == nil {
		r.watch(l) // before the size is checked, so that no later write is missed
		info, err := os.Stat(l.path)
		if err != nil || info.Size() < r.cfg.MaxSize {
			return
		}
		if err := r.rotate(ctx, l); err != nil {
			if r.runs(l.id) {
				r.failures.Do(func() {
					r.cfg.Log.Error("cannot rotate container log", "container", l.id, "file", l.path, "err", err)
				})
			}
			return
		}
	}
}

func (r *Rotator) runs(id string) (found bool) {
	r.cfg.Each(func(other, _ string) { found = found || other == id })
	return found
}

// rotate removes the oldest files, renames the current one, and makes the runtime start a new one.
func (r *Rotator) rotate(ctx context.Context, l logFile) error {
	old := rotatedFiles(l.path)
	for len(old) > max(r.cfg.MaxFiles-2, 0) {
		// A concurrent compression may have renamed the file.
		if err := atomicfile.Remove(old[0]); err != nil {
			return err
		}
		old = old[1:]
	}
	aside := nextName(l.path, old)
	if err := os.Rename(l.path, aside); err != nil {
		return err
	}
	_, err := r.cfg.Runtime.ReopenContainerLog(ctx, &runtimeapi.ReopenContainerLogRequest{ContainerId: l.id})
	if err != nil {
		// The runtime still writes to the renamed file.
		if back := os.Rename(aside, l.path); back != nil && !errors.Is(back, fs.ErrNotExist) {
			return errors.Join(err, back)
		}
		return fmt.Errorf("reopen log: %w", err)
	}
	r.rotated[l.path] = true
	return nil
}

// nextName returns a name for a rotated file that sorts after the old ones, also within a millisecond or after the clock
// was set back. Otherwise it would replace one of them, or be removed first.
func nextName(path string, old []string) string {
	const layout = ".20060102-150405.000"
	at := time.Now().UTC().Truncate(time.Millisecond)
	for _, name := range old {
		if taken, err := time.Parse(layout, strings.TrimSuffix(strings.TrimPrefix(name, path), ".gz")); err == nil && !at.After(taken) {
			at = taken.Add(time.Millisecond)
		}
	}
	return path + at.Format(layout)
}

// compressOld compresses files that were rotated at least age ago. Newer ones may be removed before
// they need to be compressed. The newest rotated file is never compressed, because readers that
// follow the log may still need it.
func (r *Rotator) compressOld(ctx context.Context, age time.Duration) {
	r.mu.Lock()
	paths := slices.Collect(maps.Keys(r.rotated))
	r.mu.Unlock()
	for _, path := range paths {
		left := false
		old := rotatedFiles(path)
		for _, name := range old[:max(len(old)-1, 0)] {
			if info, err := os.Stat(name); err != nil || strings.HasSuffix(name, ".gz") {
				continue
			} else if time.Since(info.ModTime()) < age || ctx.Err() != nil {
				left = true
				continue
			}
			if err := compress(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				r.cfg.Log.Error("cannot compress container log", "file", name, "err", err)
			}
		}
		if !left {
			r.mu.Lock()
			delete(r.rotated, path)
			r.mu.Unlock()
		}
	}
}

func compress(name string) error {
	in, err := podfile.Open(name)
	if err != nil {
		return err
	}
	defer in.Close()
	tmp := name + ".gz.tmp"
	out, err := os.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	z := gzip.NewWriter(out)
	_, err = io.Copy(z, in)
	if err = errors.Join(err, z.Close(), out.Close()); err != nil {
		os.Remove(tmp)
		return err
	}
	if err := os.Rename(tmp, name+".gz"); err != nil {
		return err
	}
	err = os.Remove(name)
	if errors.Is(err, fs.ErrNotExist) { // removed by a rotation in the meantime
		return os.Remove(name + ".gz")
	}
	return err
}
