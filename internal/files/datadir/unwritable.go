package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// ExplainUnwritable adds advice to an error that says that root cannot change a file. It returns other errors as they are.
func ExplainUnwritable(err error) error {
	var cause error
	if e, ok := errors.AsType[*fs.PathError](err); ok && e.Op != "mount" && e.Op != "fork/exec" {
		cause = e.Err
	} else if e, ok := errors.AsType[*os.LinkError](err); ok {
		cause = e.Err
	}
	switch cause {
	case syscall.EROFS:
		return fmt.Errorf("%w; make it writable: if dmesg shows errors of the disk, check it with fsck first", err)
	case syscall.EPERM:
		return fmt.Errorf("%w; make it writable: lsattr shows whether it is immutable", err)
	}
	return err
}
