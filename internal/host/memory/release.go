// Package memory keeps a process's memory close to what it needs. Servers and agents call
// StartGCPacer first, and ReleaseAfterStart when they are ready. This returns memory to the kernel
// that only the start needed, and later the memory of bursts of work.
package memory

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Release returns the heap's unused memory to the kernel, and unmaps the executable's pages, most
// of which are only used once, by package initialization and type registration. Pages that are
// needed again are mapped from the page cache, with one fault per 64 KiB. The others are the first
// that the kernel drops when it needs memory. See docs/internals/adr/0009-memory-of-the-start.md.
func Release() error {
	// The garbage collector reads the executable's tables, so it runs first.
	debug.FreeOSMemory()
	if !lockCode.Load() {
		return onExecutable(unix.SYS_MADVISE, unix.MADV_DONTNEED)
	}
	err := errors.Join(onExecutable(unix.SYS_MUNLOCK, 0), onExecutable(unix.SYS_MADVISE, unix.MADV_DONTNEED))
	if onExecutable(unix.SYS_MLOCK2, mlockOnFault) != nil {
		return err // in a container without CAP_IPC_LOCK
	}
	// The kernel would read each gap around a missing page with a request of its own.
	return errors.Join(err, onExecutable(unix.SYS_MADVISE, unix.MADV_RANDOM))
}

// tinyBox is the memory in bytes below which there is no room for what is around the code that runs.
const tinyBox = 192 << 20

const mlockOnFault = 1 // see mlock2(2)

var lockCode atomic.Bool

// LockCode keeps the pages of the executable that are used after the next Release in memory, unless the box is tiny. When
// memory runs out, the kernel drops them long before it kills anything, and the process then mostly waits for the disk.
func LockCode() (locks bool) {
	lockCode.Store(Total() >= tinyBox)
	return lockCode.Load()
}

// LimitReadahead makes the kernel of a tiny box read only those pages of the executable that are used. They are scattered
// all over the file, so the 128 KiB around each of them would displace other ones, again and again.
func LimitReadahead() {
	if Total() < tinyBox {
		_ = onExecutable(unix.SYS_MADVISE, unix.MADV_RANDOM) // it is only slower without
	}
}

// onExecutable makes a system call with the address and the length of each read-only mapping of the executable.
func onExecutable(call, argument uintptr) error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	own, err := executable(string(maps), reflect.ValueOf(Release).Pointer())
	if err != nil {
		return fmt.Errorf("read /proc/self/maps: %w", err)
	}
	for _, m := range own {
		if _, _, errno := unix.Syscall(call, m.from, m.to-m.from, argument); errno != 0 {
			return fmt.Errorf("change the mapping at %#x: %w", m.from, errno)
		}
	}
	return nil
}

// mapping is a line of /proc/PID/maps, see proc_pid_maps(5).
type mapping struct {
	from, to uintptr
	perms    string
	// file is the device and inode of the file, because its name may belong to another file by now.
	file string
}

// executable returns the mappings of the file that contains the code at pc, except for writable
// ones, which contain the only copy of variables.
func executable(maps string, pc uintptr) ([]mapping, error) {
	var all, own []mapping
	file := ""
	for line := range strings.Lines(maps) {
		m, err := parse(line)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", strings.TrimSpace(line), err)
		}
		if m.from <= pc && pc < m.to {
			file = m.file
		}
		all = append(all, m)
	}
	if file == "" {
		return nil, errors.New("this program's code is not mapped from a file")
	}
	for _, m := range all {
		if m.file == file && !strings.Contains(m.perms, "w") {
			own = append(own, m)
		}
	}
	return own, nil
}

func parse(line string) (m mapping, err error) {
	var offset, device, inode string
	if _, err := fmt.Sscanf(line, "%x-%x %s %s %s %s", &m.from, &m.to, &m.perms, &offset, &device, &inode); err != nil {
		return m, err
	}
	if inode != "0" {
		m.file = device + " " + inode
	}
	return m, nil
}
