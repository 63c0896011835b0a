package tasks

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/containerd/containerd/v2/core/runtime"
	"golang.org/x/sys/unix"

	"skiff/runtime/monitor"
)

const (
	// terminalBuffer is the size of the kernel's buffer for a terminal.
	terminalBuffer = 4 << 10
	// maxLastReads bounds what is copied after an exit, because another process may keep writing.
	maxLastReads = 64
)

// terminal copies data between the master of a pseudoterminal and the FIFOs of a client.
type terminal struct {
	// master is nil until runc has created it. in and out are nil if the client has no such stream.
	master, in, out *os.File
	// done is closed when all output has been copied.
	done chan struct{}
}

// openTerminal prepares for the terminal that runc is going to create.
func (s *stdio) openTerminal(o *opener, dir string) (err error) {
	o.connect(s.Stdin, unix.O_RDONLY)
	o.connect(s.Stdout, unix.O_WRONLY)
	if o.err != nil {
		return o.err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.terminal, err = newTerminal(s.IO); err == nil {
		s.socket, err = monitor.ListenConsole(dir)
	}
	return err
}

func newTerminal(streams runtime.IO) (t *terminal, err error) {
	t = &terminal{done: make(chan struct{})}
	if streams.Stdin != "" {
		// Also as a writer, so that the input does not end before a client attaches.
		t.in, err = os.OpenFile(streams.Stdin, os.O_RDWR, 0)
	}
	if streams.Stdout != "" && err == nil {
		t.out, err = os.OpenFile(streams.Stdout, os.O_WRONLY|unix.O_NONBLOCK, 0)
	}
	return t, err
}

// connectTerminal starts copying, if the process has a terminal.
func (s *stdio) connectTerminal(m *monitor.Process) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.socket != nil:
		defer s.socket.Close()
		if s.console, err = s.socket.Receive(); err == nil && s.durable {
			err = m.KeepConsole(s.console)
		}
	case s.console != nil:
		s.terminal, _ = newTerminal(s.IO) // a container that has lost its FIFOs keeps running
	default:
		return nil
	}
	if err == nil {
		s.terminal.master = s.console
		go s.terminal.copyInput()
		go s.terminal.copyOutput()
	}
	return err
}

func (s *stdio) resize(size runtime.ConsoleSize) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.console == nil {
		return nil
	}
	_ = control(s.console, func(fd int) error { // only fails after the exit
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.Height), Col: uint16(size.Width)})
	})
	return nil
}

func (t *terminal) copyInput() {
	if t.in != nil {
		// The wrappers make CopyBuffer use the buffer. It ends when the files are closed.
		_, _ = io.CopyBuffer(struct{ io.Writer }{t.master}, struct{ io.Reader }{t.in}, make([]byte, terminalBuffer))
	}
}

// copyOutput ends after finish, or when the client is gone. It then hangs up, unless the monitor has
// the master too.
func (t *terminal) copyOutput() {
	defer close(t.done)
	defer t.close()
	raw, err := t.master.SyscallConn()
	if err != nil {
		return
	}
	buf, n := make([]byte, terminalBuffer), 0
	// EIO is not the end: it means that no process has the terminal open at the moment.
	read := func(fd uintptr) bool {
		n, _ = unix.Read(int(fd), buf)
		return n > 0
	}
	for err = raw.Read(read); err == nil; err = raw.Read(read) {
		if !t.write(buf[:n]) {
			return
		}
	}
	for i := 0; i < maxLastReads && errors.Is(err, os.ErrDeadlineExceeded); i++ {
		if raw.Control(func(fd uintptr) { read(fd) }) != nil || n <= 0 || !t.write(buf[:n]) {
			return
		}
	}
}

func (t *terminal) write(data []byte) bool {
	if t.out == nil {
		return true
	}
	_, err := t.out.Write(data)
	return err == nil
}

// finish makes copyOutput copy the rest and end. It can wait for that, within drainTimeout.
func (t *terminal) finish(wait bool) {
	_ = t.master.SetReadDeadline(time.Now()) // fails if copyOutput has ended already
	if wait {
		select {
		case <-t.done:
		case <-time.After(drainTimeout):
		}
	}
}

func (t *terminal) close() {
	for _, f := range []*os.File{t.master, t.in, t.out} {
		f.Close() // also if it is nil or closed
	}
}
