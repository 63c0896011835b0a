package host

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Card is a host whose data directory is on a disk of its own, with ext4 and its defaults.
var Card = Config{DiskSize: 4 << 30, FileSystem: "ext4"}

// DiskWrites is what a block device has been asked to do, including the journal of its file system.
type DiskWrites struct {
	Bytes int64
	// Flushes counts the flushes of the device's cache. A sync takes one, or two if ext4 has to commit its journal.
	Flushes int64
}

// Since returns what has been written since an earlier reading.
func (w DiskWrites) Since(before DiskWrites) DiskWrites {
	return DiskWrites{w.Bytes - before.Bytes, w.Flushes - before.Flushes}
}

// DiskWrites returns the totals of a host's disk, which without a Config.FileSystem is the machine's. What is only
// in the page cache does not count yet, see SyncDisk.
func (h *Host) DiskWrites() DiskWrites {
	h.t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(h.DataDir, &st); err != nil {
		h.t.Fatal(err)
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev))))
	// The fields are those of the kernel's Documentation/block/stat.rst.
	const sectorsWritten, flushes = 6, 15
	fields := strings.Fields(string(text))
	if len(fields) <= flushes {
		h.t.Fatalf("the statistics of the disk of %s: %q, %v", h.DataDir, text, err)
	}
	number := func(field int) int64 {
		n, err := strconv.ParseInt(fields[field], 10, 64)
		if err != nil {
			h.t.Fatal(err)
		}
		return n
	}
	return DiskWrites{512 * number(sectorsWritten), number(flushes)}
}

// SyncDisk writes what the page cache has of the data directory's file system.
func (h *Host) SyncDisk() {
	h.t.Helper()
	h.must("sync", []string{"--file-system", h.DataDir})
}
