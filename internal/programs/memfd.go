package programs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// StageInMemory extracts an executable to memory and returns a path that only this process can
// execute. It is for users without a directory that other users cannot write to.
func StageInMemory(name string) (string, error) { return builtin.stageInMemory(name) }

func (s *source) stageInMemory(name string) (string, error) {
	m, err := s.manifest()
	if err != nil {
		return "", err
	}
	e, err := m.find(name)
	if err != nil {
		return "", err
	}
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // kernels before 6.3 do not have MFD_EXEC, and do not need it
		fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	}
	if err != nil {
		return "", fmt.Errorf("unpack %s into memory: %w", name, err)
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	sum, err := s.copyTo(f, e)
	if err == nil && sum != e.SHA256 {
		err = fmt.Errorf("it is damaged: hash %s, expected %s", sum, e.SHA256)
	}
	if err == nil {
		// Return a duplicate that stays open until exec.
		fd, err = unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	}
	if err != nil {
		return "", fmt.Errorf("unpack %s into memory: %w", name, err)
	}
	return fmt.Sprintf("/proc/self/fd/%d", fd), nil
}
