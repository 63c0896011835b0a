package monitor

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Command describes a process to start. The caller keeps its files, and closes them after Start.
type Command struct {
	// Monitor is the path of the monitor's executable.
	Monitor string
	// Dir is an existing directory for this process alone. It is the runtime's working directory.
	Dir string
	// Args are the absolute path of the runtime and its arguments. The runtime must leave the process
	// behind, write PIDFile and exit.
	Args, Env []string
	// Stdin, Stdout and Stderr are passed to the runtime. nil means /dev/null.
	Stdin, Stdout, Stderr *os.File
	// KeepStdin stays open until CloseStdin. KeepStdout and KeepStderr stay open until the process has
	// exited and somebody can read the rest of their data. Each may be nil.
	KeepStdin, KeepStdout, KeepStderr *os.File
}

// Start starts a monitor, which runs the command. It does not wait for the runtime.
func Start(c Command) (*Process, error) {
	conn, files, err := newChannels(c.Dir)
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	if err != nil {
		return nil, fmt.Errorf("prepare a monitor: %w", err)
	}
	if err := c.run(files); err != nil {
		conn.Close()
		return nil, fmt.Errorf("start a monitor: %w", err)
	}
	return &Process{dir: c.Dir, conn: conn}, nil
}

// run runs the monitor's first process, which exits at once.
func (c *Command) run(channels []*os.File) error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	cmd := exec.Command(c.Monitor, append([]string{c.Dir}, c.Args...)...)
	cmd.Env = append([]string{}, c.Env...) // nil would mean this process's
	cmd.Stdin, cmd.Stdout, cmd.Stderr = cmp.Or(c.Stdin, null), cmp.Or(c.Stdout, null), cmp.Or(c.Stderr, null)
	cmd.ExtraFiles = append(channels, cmp.Or(c.KeepStdin, null), cmp.Or(c.KeepStdout, null), cmp.Or(c.KeepStderr, null))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if exit.Exited() {
			return syscall.Errno(exit.ExitCode())
		}
		return nil // killed, perhaps after it has forked: the connection tells
	}
	return err
}

// newChannels returns a connection, and the files that a monitor inherits: its state, its listener and
// the other end of the connection. The caller closes the files, also after an error.
func newChannels(dir string) (conn *net.UnixConn, files []*os.File, err error) {
	path := filepath.Join(dir, stateFile)
	// Written, not truncated: the monitor could not allocate a page of a full file system.
	if err := os.WriteFile(path, make([]byte, binary.Size(state{})), 0o600); err != nil {
		return nil, nil, err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	files = append(files, file)
	if file, err = listen(dir); err != nil {
		return nil, files, err
	}
	files = append(files, file)
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, files, os.NewSyscallError("socketpair", err)
	}
	ours := os.NewFile(uintptr(pair[0]), "monitor")
	defer ours.Close()
	generic, err := net.FileConn(ours)
	conn, _ = generic.(*net.UnixConn)
	return conn, append(files, os.NewFile(uintptr(pair[1]), "client")), err
}

func listen(dir string) (file *os.File, err error) {
	err = withAddress(dir, socketFile, "unixpacket", func(addr *net.UnixAddr) error {
		l, err := net.ListenUnix(addr.Net, addr)
		if err != nil {
			return err
		}
		defer l.Close()
		l.SetUnlinkOnClose(false)
		file, err = l.File()
		return err
	})
	return file, err
}

// withAddress calls use with an address of a socket in dir, whose path may be too long for one.
func withAddress(dir, name, network string, use func(*net.UnixAddr) error) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return use(&net.UnixAddr{Net: network, Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), name)})
}
