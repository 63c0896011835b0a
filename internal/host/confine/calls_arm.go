package confine

import "golang.org/x/sys/unix"

var architecture = calls{
	audit: unix.AUDIT_ARCH_ARM, mmap: unix.SYS_MMAP2, fcntl: []uint32{unix.SYS_FCNTL, unix.SYS_FCNTL64},
	more: []uint32{unix.SYS_FUTEX_TIME64, unix.SYS_CLOCK_GETTIME64, unix.SYS_SIGRETURN},
}
