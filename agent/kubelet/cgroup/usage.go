package cgroup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Usage is what the processes in a cgroup and its descendants use.
type Usage struct {
	// At is when the usage was read.
	At time.Time
	// Created is when the container or pod was started. The reader does not set it, because the kernel does
	// not record the age of a cgroup; see Manager.Created.
	Created time.Time
	CPU     CPUUsage
	Memory  MemoryUsage
	IO      []DeviceIO
	// Threads is the number of processes and threads.
	Threads uint64
	// Pressure is nil if the kernel does not report it.
	Pressure *Pressure
	Limits   Limits
}

// CPUUsage is CPU time since the cgroup was created.
type CPUUsage struct {
	Total, User, System time.Duration
	// Periods are the enforcement periods of the quota, and Throttled how often and how long
	// processes had to wait in them.
	Periods, ThrottledPeriods uint64
	Throttled                 time.Duration
	BurstPeriods              uint64
	Burst                     time.Duration
}

// MemoryUsage is memory in bytes, and events since the cgroup was created.
type MemoryUsage struct {
	Usage, Peak, Anon, Cache, Mapped, Kernel, Swap uint64
	ActiveFile, InactiveFile, Dirty, Writeback     uint64
	// ReclaimableSlab is the part of Kernel that caches the names and inodes of files. Only cgroup v2 reports it.
	ReclaimableSlab uint64
	// Failures counts how often the limit was reached.
	Failures, PageFaults, MajorPageFaults                 uint64
	High, Max, OOMKills                                   uint64
	Scanned, Reclaimed, RefaultedFilePages, RefaultedAnon uint64
}

// WorkingSet is the memory that the kernel cannot reclaim easily. Evictions and autoscalers depend on
// it.
func (m *MemoryUsage) WorkingSet() uint64 { return m.Usage - min(m.Usage, m.InactiveFile) }

// Unreclaimable is the memory without all caches, which outlive their processes. It is for the result of Basic, which
// has no kernel memory on cgroup v1.
func (m *MemoryUsage) Unreclaimable() uint64 {
	return m.Anon + m.Cache - min(m.Cache, m.ActiveFile+m.InactiveFile) + m.Kernel - min(m.Kernel, m.ReclaimableSlab)
}

// DeviceIO counts the accesses to a block device.
type DeviceIO struct {
	Major, Minor                         uint32
	ReadBytes, WriteBytes, Reads, Writes uint64
}

// Pressure is how long processes have waited for a resource: some of them, or all at the same time.
type Pressure struct{ CPU, Memory, IO Stall }

// Stall is the time that processes have waited for one resource.
type Stall struct{ Some, Full StallTime }

// StallTime is a waiting time since the cgroup was created, and its share of the last 10, 60 and 300
// seconds in percent.
type StallTime struct {
	Total                time.Duration
	Avg10, Avg60, Avg300 float64
}

// Limits are a cgroup's settings. Values that are not limited are 0.
type Limits struct {
	// CPUQuota and CPUPeriod are in microseconds, CPUShares in shares of cgroup v1.
	CPUQuota, CPUPeriod, CPUShares uint64
	// Memory, Swap and Reservation are in bytes. Swap includes the memory on cgroup v1.
	Memory, Swap, Reservation uint64
	// SwapLimited is false if Swap is 0 because there is no limit.
	SwapLimited bool
	Threads     uint64
}

// Reader reads the usage of cgroups. It must be closed after use, and is not safe for concurrent use.
//
// Most of the time goes into opening and closing files, so it opens as few as possible.
type Reader struct {
	m *Manager
	files
	// noIO is the path of a cgroup that has not accessed a disk, "" if there is none. Its descendants have not either.
	noIO string
}

// Reader returns a Reader.
func (m *Manager) Reader() *Reader { return &Reader{m: m, fd: -1} }

// SwapLimit returns how much a cgroup may swap in bytes, false if there is no limit. On cgroup v1, this includes the memory.
func (r *Reader) SwapLimit(cg string) (bytes uint64, limited bool) {
	if r.m.unified {
		return r.swapLimitV2(filepath.Join(r.m.root, cg))
	}
	return r.limitV1(r.m.Dir("memory", cg), "memory.memsw.limit_in_bytes")
}

// io calls read for the accesses of a cgroup to disks, unless it is known that there are none. below is whether they include
// those of its descendants.
func (r *Reader) io(cg string, read func(dir string) (all []DeviceIO, below bool), dir string) []DeviceIO {
	if r.noIO != "" && strings.HasPrefix(cg, r.noIO+"/") {
		return nil
	}
	all, below := read(dir)
	if len(all) == 0 && below {
		r.noIO = cg
	}
	return all
}

// Usage reads what a cgroup uses. It returns fs.ErrNotExist if the cgroup does not exist. last is the result of an
// earlier call, if the limits cannot have changed since, otherwise nil. If no process has run in the meantime, most of it
// is still correct.
func (r *Reader) Usage(cg string, last *Usage) (*Usage, error) {
	u := &Usage{}
	switch {
	case last != nil:
		u.Limits = last.Limits
	case r.m.unified:
		u.Limits = r.limitsV2(cg)
	default:
		u.Limits = r.limitsV1(cg)
	}
	return r.usage(cg, u, last, true)
}

// Threads returns the number of processes and threads in a cgroup.
func (r *Reader) Threads(cg string) uint64 { return r.number(r.m.Dir("pids", cg), "pids.current") }

// Basic only reads the CPU time and the current memory. This takes a fifth of the time.
func (r *Reader) Basic(cg string) (*Usage, error) { return r.usage(cg, &Usage{}, nil, false) }

func (r *Reader) usage(cg string, u, last *Usage, all bool) (*Usage, error) {
	u.At = time.Now()
	read := r.readV1
	if r.m.unified {
		read = r.readV2
	}
	if err := read(cg, u, last, all); err != nil {
		return nil, fmt.Errorf("read the usage of cgroup %s: %w", cg, err)
	}
	if !r.m.LimitsMemory() {
		u.Memory.Anon = anonymousMemory(r.m.anyDir(cg))
		u.Memory.Usage = u.Memory.Anon
	}
	return u, nil
}

// anonymousMemory estimates the memory of the processes in and below a cgroup, without files, in bytes. Without the memory
// controller, the kernel does not count it.
func anonymousMemory(dir string) (sum uint64) {
	var shared uint64
	for pid := range bytes.FieldsSeq(ReadFile(dir + "/cgroup.procs")) {
		status := ReadFile("/proc/" + string(pid) + "/status")
		field := func(name string) uint64 {
			_, rest, _ := bytes.Cut(status, []byte("\n"+name+":"))
			size, _, _ := bytes.Cut(bytes.TrimSpace(rest), []byte{' '})
			return number(size) << 10
		}
		sum, shared = sum+field("RssAnon"), max(shared, field("RssShmem"))
	}
	sum += shared
	entries, _ := os.ReadDir(dir) // it can disappear at any time
	for _, e := range entries {
		if e.IsDir() {
			sum += anonymousMemory(filepath.Join(dir, e.Name()))
		}
	}
	return sum
}

// IsIdle reports whether no process of the cgroup has run since last, which may be nil. Without the cpuacct controller, this is
// unknown.
func (u *Usage) IsIdle(last *Usage) bool {
	return last != nil && u.CPU.Total > 0 && u.CPU.Total == last.CPU.Total
}

// HasIO reports whether there were accesses to a block device.
func (u *Usage) HasIO(major, minor uint32) bool {
	return slices.ContainsFunc(u.IO, func(io DeviceIO) bool { return io.Major == major && io.Minor == minor })
}

// IsSame reports whether nothing has changed in the cgroup and its descendants since last, which may be nil: no process has run,
// and the kernel has neither reclaimed nor written their memory.
func (u *Usage) IsSame(last *Usage) bool {
	if !u.IsIdle(last) || u.Memory != last.Memory || (u.Pressure == nil) != (last.Pressure == nil) {
		return false
	}
	return u.Pressure == nil || *u.Pressure == *last.Pressure
}

// Created returns since when the kernel has had a cgroup in memory, the zero time if there is none. That is when it was
// created, unless the kernel ran out of memory in the meantime.
func (m *Manager) Created(cg string) (oldest time.Time) {
	for _, mount := range m.mounts {
		var st unix.Stat_t
		if unix.Stat(filepath.Join(mount, cg), &st) != nil {
			continue
		}
		if at := time.Unix(st.Mtim.Unix()); oldest.IsZero() || at.Before(oldest) {
			oldest = at
		}
	}
	return oldest
}

// files reads the files of cgroups.
type files struct {
	// fd is the open directory dir, -1 if there is none.
	fd  int
	dir string
	buf [16 << 10]byte
}

// enter opens a directory, which makes it faster to read several files in and below it. It does nothing if
// the directory is below the open one.
func (f *files) enter(dir string) {
	if f.fd >= 0 && strings.HasPrefix(dir, f.dir+"/") {
		return
	}
	f.Close()
	if fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
		f.fd, f.dir = fd, dir
	}
}

// Close closes the open directory.
func (f *files) Close() {
	if f.fd >= 0 {
		_ = unix.Close(f.fd)
	}
	f.fd = -1
}

// read returns the content of a file until the next call, nil if it cannot be read. Kernels lack some
// files, and a cgroup can disappear at any time.
func (f *files) read(dir, name string) []byte {
	if dir == "" {
		return nil // there is no such controller
	}
	at, path := unix.AT_FDCWD, dir+"/"+name
	if below, ok := strings.CutPrefix(path, f.dir+"/"); ok && f.fd >= 0 {
		at, path = f.fd, below
	}
	fd, err := unix.Openat(at, path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	n, err := unix.Read(fd, f.buf[:])
	if err != nil || n <= 0 {
		return nil
	}
	if n == len(f.buf) { // not more than the complete lines
		n = bytes.LastIndexByte(f.buf[:], '\n') + 1
	}
	return f.buf[:n]
}

// exists reports whether there is a cgroup in a hierarchy.
func exists(dir string) bool {
	var st unix.Stat_t
	return dir != "" && unix.Stat(dir, &st) == nil
}

// maxFile limits what ReadFile reads, in bytes.
const maxFile = 1 << 20

// ReadFile reads a file of the kernel with few system calls, which dominate the time that statistics take. It
// returns nil if the file does not exist, because its process or cgroup can end at any time.
func ReadFile(path string) []byte {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	buf := make([]byte, 4<<10)
	for size := 0; ; {
		n, err := unix.Read(fd, buf[size:])
		if err != nil {
			return nil
		}
		size += n
		// The kernel returns a short file at once.
		if n == 0 || size < len(buf)/2 || size >= maxFile {
			return bytes.Clone(buf[:size]) // so that buf stays on the stack
		}
		buf = append(buf, make([]byte, len(buf))...)
	}
}

// number returns the number in a file, 0 if there is none or it is "max".
func (f *files) number(dir, name string) uint64 { return number(bytes.TrimSpace(f.read(dir, name))) }

// each calls fn for each line "KEY VALUE" in a file. It reports whether the file could be read.
func (f *files) each(dir, name string, fn func(key []byte, value uint64)) bool {
	data := f.read(dir, name)
	for line := range bytes.Lines(data) {
		if key, value, ok := bytes.Cut(line, []byte{' '}); ok {
			fn(key, number(bytes.TrimSpace(value)))
		}
	}
	return data != nil
}

// number parses a decimal number, without the allocation of strconv.
func number(text []byte) (n uint64) {
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}
