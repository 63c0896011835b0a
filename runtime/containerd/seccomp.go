package containerd

import (
	"os"
	"runtime"
)

// Seccomp reports whether containers can use seccomp profiles: the kernel must support them, and
// the embedded runc must have been built with libseccomp (docs/getting-started/requirements.md).
func Seccomp() bool {
	_, err := os.Stat("/proc/sys/kernel/seccomp/actions_avail")
	return err == nil && runtime.GOARCH != "riscv64"
}
