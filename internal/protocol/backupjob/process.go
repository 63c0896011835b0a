package backupjob

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/objectstore"
)

// The descriptors that the program inherits.
const SessionFD, StreamFD = 3, 4

// MaxMemory returns Task.MaxMemory for a box with total bytes of memory. It includes address space that is never used.
func MaxMemory(total int64) uint64 { return uint64(max(total/4, 384<<20)) }

// Process runs the program for a Task.
type Process struct {
	// Program is the executable.
	Program string
	Task
	// Stream is the program's end of a pipe, or nil. Run closes it.
	Stream *os.File
	// Pods answers Quiesce and Resume. For a stream, the latter asks whether its other end has succeeded.
	Pods func(ctx context.Context, request string) Quiesced
}

// Run runs the program until it exits, while session uses the connection to it. That ends when Run has nothing else to wait for.
func (p Process) Run(ctx context.Context, session func(io.ReadWriteCloser)) error {
	defer p.Stream.Close()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "session"), os.NewFile(uintptr(fds[1]), "session")
	defer ours.Close()
	defer theirs.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stderr firstLine
	cmd := exec.CommandContext(ctx, p.Program)
	cmd.Env, cmd.ExtraFiles, cmd.Stderr = []string{}, []*os.File{theirs, p.Stream}, &stderr
	// What stops Skiff must not keep the program from thawing pods.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(unix.SIGTERM) }, 3*time.Second
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	theirs.Close()
	p.Stream.Close()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { session(ours) })
	answers := json.NewEncoder(stdin)
	_ = answers.Encode(p.Task) // Wait tells why not
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		var answer Quiesced
		if p.Pods != nil {
			answer = p.Pods(ctx, lines.Text())
		}
		_ = answers.Encode(answer)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("skiff-backup: %w %s", err, stderr)
	}
	return nil
}

// Serve runs the program with a store of this process.
func (p Process) Serve(ctx context.Context, s objectstore.Store) (result Result, err error) {
	if failed := p.Run(ctx, func(conn io.ReadWriteCloser) { result, err = Serve(ctx, conn, s, nil) }); failed != nil {
		return Result{}, cmp.Or(context.Cause(ctx), failed)
	}
	return result, err
}

// firstLine keeps the beginning of what is written to it.
type firstLine []byte

func (f *firstLine) Write(b []byte) (int, error) {
	if len(*f) < 200 && !bytes.Contains(*f, []byte("\n")) {
		line, _, _ := bytes.Cut(b, []byte("\n"))
		*f = append(*f, line[:min(len(line), 200)]...)
	}
	return len(b), nil
}
