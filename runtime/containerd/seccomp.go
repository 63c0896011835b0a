package containerd

import "os"

// Seccomp reports whether the kernel supports seccomp profiles.
func Seccomp() bool {
	_, err := os.Stat("/proc/sys/kernel/seccomp/actions_avail")
	return err == nil
}
