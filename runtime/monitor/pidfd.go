package monitor

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pidfd refers to one process, even if its PID is used again (pidfd_open(2)).
type pidfd struct {
	pid  int
	file *os.File
	raw  syscall.RawConn
}

func openPidfd(pid int) (*pidfd, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil, err
	}
	_ = unix.SetNonblock(fd, true) // cannot fail; makes the runtime poll it
	p := &pidfd{pid: pid, file: os.NewFile(uintptr(fd), "pidfd")}
	p.raw, err = p.file.SyscallConn()
	return p, err
}

func (p *pidfd) close() { p.file.Close() }

func (p *pidfd) signal(signal syscall.Signal) (err error) {
	closed := p.raw.Control(func(fd uintptr) { err = unix.PidfdSendSignal(int(fd), signal, nil, 0) })
	if closed != nil || errors.Is(err, unix.ESRCH) {
		return os.ErrProcessDone
	}
	return os.NewSyscallError("pidfd_send_signal", err)
}

// wait waits for a process that is not a child to exit, and returns its exit code or UnknownCode.
func (p *pidfd) wait() int {
	_ = p.raw.Read(func(fd uintptr) bool { // fails only after close
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, 0)
		for errors.Is(err, unix.EINTR) {
			n, err = unix.Poll(fds, 0)
		}
		return n > 0
	})
	status, ok := p.zombieStatus()
	if !ok {
		status, ok = p.reapedStatus()
	}
	switch {
	case !ok:
		return UnknownCode
	case status.Signaled():
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// zombieStatus returns the status of a process that init has not reaped yet (proc_pid_stat(5)).
func (p *pidfd) zombieStatus() (unix.WaitStatus, bool) {
	const state, exitCode = 0, 49 // counted from the field after the name
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.pid))
	fields := bytes.Fields(data[bytes.LastIndexByte(data, ')')+1:])
	if len(fields) <= exitCode || string(fields[state]) != "Z" {
		return 0, false
	}
	status, err := strconv.Atoi(string(fields[exitCode]))
	// If the process was reaped meanwhile, the fields may be cleared, or those of another one.
	return unix.WaitStatus(status), err == nil && p.signal(0) == nil
}

// reapedStatus returns the status that Linux 6.15 and newer keep for the holders of a pidfd.
func (p *pidfd) reapedStatus() (unix.WaitStatus, bool) {
	const getInfo, infoExit = 0xc040ff0b, 1 << 3 // PIDFD_GET_INFO, PIDFD_INFO_EXIT
	info := struct {
		mask   uint64
		_      [52]byte
		status int32
	}{mask: infoExit}
	errno := unix.EBADF
	_ = p.raw.Control(func(fd uintptr) {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, getInfo, uintptr(unsafe.Pointer(&info)))
	})
	return unix.WaitStatus(info.status), errno == 0 && info.mask&infoExit != 0
}

// killRuntime kills a runtime that has lost its monitor, and waits for it to exit. It recognizes the
// runtime by the directory in its arguments.
func killRuntime(pid int, dir string) {
	p, err := openPidfd(pid)
	if err != nil {
		return
	}
	defer p.close()
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if bytes.Contains(args, []byte(dir)) && p.signal(unix.SIGKILL) == nil {
		p.wait()
	}
}
