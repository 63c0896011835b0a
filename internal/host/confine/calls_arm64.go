package confine

import "golang.org/x/sys/unix"

var architecture = calls{audit: unix.AUDIT_ARCH_AARCH64, mmap: unix.SYS_MMAP, fcntl: []uint32{unix.SYS_FCNTL}}
