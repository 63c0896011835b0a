package mounts

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// SameDisk reports whether two files are known to be on one file system, or on partitions of one disk.
func SameDisk(a, b string) bool {
	disk := diskOf(a)
	return disk != "" && disk == diskOf(b)
}

func diskOf(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev)))
	if partition, err := filepath.EvalSymlinks(device + "/partition"); err == nil {
		return filepath.Dir(filepath.Dir(partition))
	}
	return device
}
