package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/fifo"
	"golang.org/x/sys/unix"

	"skiff/runtime/monitor"
)

const (
	// drainTimeout is how long output from before a restart waits for CRI to read it.
	drainTimeout = 10 * time.Second
	// drainInterval is how often that is checked. The kernel has no event for an empty pipe.
	drainInterval = 5 * time.Millisecond
)

// stdio connects a process to the FIFOs of its client. Without a terminal, the process gets the FIFOs
// themselves, and nothing is copied.
type stdio struct {
	runtime.IO
	owner owner
	// durable means that the process must not notice a restart of skiff.
	durable bool

	mu sync.Mutex
	// held are the output FIFOs of a process from before a restart. They keep the output until CRI has
	// opened them again.
	held []*os.File
	// socket, console and terminal are the stages of a terminal: before runc has created it, after a
	// restart, and while its data is copied.
	socket   *monitor.ConsoleSocket
	console  *os.File
	terminal *terminal
}

// usesFIFOs reports whether no stream is the URI of a log driver.
func usesFIFOs(io runtime.IO) bool {
	return !slices.ContainsFunc([]string{io.Stdin, io.Stdout, io.Stderr}, func(s string) bool { return s != "" && !filepath.IsAbs(s) })
}

// open sets the files of a command. The caller calls closeFiles after the start, or after an error.
func (s *stdio) open(ctx context.Context, c *monitor.Command) (closeFiles func(), err error) {
	o := &opener{ctx: ctx, owner: s.owner}
	if s.Terminal {
		return o.close, s.openTerminal(o, c.Dir)
	}
	c.Stdin = o.connect(s.Stdin, unix.O_RDONLY)
	c.Stdout, c.Stderr = o.connect(s.Stdout, unix.O_WRONLY), o.connect(s.Stderr, unix.O_WRONLY)
	if s.durable {
		// A writer that is also a reader never gets SIGPIPE, even if skiff and the monitor are both gone.
		c.Stdout, c.Stderr = o.open(s.Stdout, unix.O_RDWR), o.open(s.Stderr, unix.O_RDWR)
		c.KeepStdin, c.KeepStdout, c.KeepStderr = o.open(s.Stdin, unix.O_WRONLY), o.open(s.Stdout, unix.O_RDONLY), o.open(s.Stderr, unix.O_RDONLY)
	}
	return o.close, o.err
}

// reopen opens the output of a process from before a restart. A FIFO that is gone has no output.
func (s *stdio) reopen() {
	for _, path := range []string{s.Stdout, s.Stderr} {
		if f, err := os.OpenFile(path, os.O_RDWR, 0); err == nil {
			s.held = append(s.held, f)
		}
	}
}

func (s *stdio) hasUnreadOutput() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.terminal != nil || slices.ContainsFunc(s.held, hasUnreadData)
}

func hasUnreadData(f *os.File) bool {
	var bytes int
	_ = control(f, func(fd int) (err error) { // a closed file has none
		bytes, err = unix.IoctlGetInt(fd, unix.TIOCINQ)
		return err
	})
	return bytes > 0
}

// control calls use with the descriptor of a file, which stays non-blocking, unlike after f.Fd.
func control(f *os.File, use func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = use(int(fd)) })
	return errors.Join(closed, err)
}

// finish is called after the process has exited. It lets the client see the end of the output.
func (s *stdio) finish() {
	s.mu.Lock()
	t, held := s.terminal, s.held
	s.mu.Unlock()
	if t != nil {
		t.finish(len(held) > 0)
	}
	// A client that has not opened the FIFOs by the time of the exit gives up.
	for deadline := time.Now().Add(drainTimeout); slices.ContainsFunc(held, hasUnreadData) && time.Now().Before(deadline); {
		time.Sleep(drainInterval)
	}
	for _, f := range held {
		f.Close()
	}
}

// close frees all files. It can be called more than once.
func (s *stdio) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.held {
		f.Close()
	}
	if s.socket != nil {
		s.socket.Close()
	}
	if s.terminal != nil {
		s.terminal.close()
	}
	s.console.Close()
}

// opener opens FIFOs for a process, in blocking mode. After an error, or for the path "", it returns nil.
type opener struct {
	ctx   context.Context
	owner owner
	files []*os.File
	err   error
}

// connect is like open, but waits until the client has opened the other end. If the process had exited
// by then, the client would wait forever.
func (o *opener) connect(path string, mode int) *os.File {
	if path == "" || o.err != nil {
		return nil
	}
	first, err := fifo.OpenFifo(o.ctx, path, mode, 0)
	if err != nil {
		o.err = fmt.Errorf("connect to %s: %w", path, err)
		return nil
	}
	defer first.Close()
	f := o.open(path, mode)
	if f != nil && o.owner != (owner{}) {
		o.err = f.Chown(o.owner.UID, o.owner.GID) // so that /dev/stdout can be opened in a user namespace
	}
	return f
}

func (o *opener) open(path string, mode int) *os.File {
	if path == "" || o.err != nil {
		return nil
	}
	fd, err := unix.Open(path, mode|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		o.err = &os.PathError{Op: "open", Path: path, Err: err}
		return nil
	}
	o.err = unix.SetNonblock(fd, false)
	f := os.NewFile(uintptr(fd), path)
	o.files = append(o.files, f)
	return f
}

func (o *opener) close() {
	for _, f := range o.files {
		f.Close()
	}
}
