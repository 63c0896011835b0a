package cgroup

import (
	"bytes"
	"io/fs"
	"time"
)

// tick is the unit of CPU time in cpuacct.stat.
const tick = time.Second / 100

// unlimited is the lowest value that the kernel may report for "no limit", depending on the page size.
const unlimited = 1 << 62

func (r *Reader) readV1(cg string, u, last *Usage, all bool) error {
	f := &r.files
	memory, account := r.m.Dir("memory", cg), r.m.Dir("cpuacct", cg)
	f.enter(memory)
	if !f.memoryV1(memory, &u.Memory) && !exists(memory) && !exists(account) { // the kernel may lack one of them
		return fs.ErrNotExist
	}
	u.CPU.Total = time.Duration(f.number(account, "cpuacct.usage"))
	if !all {
		return nil
	}
	u.Memory.Kernel = f.number(memory, "memory.kmem.usage_in_bytes")
	if u.Limits.CPUQuota > 0 { // periods also elapse after the last process has run
		f.throttlingV1(r.m.Dir("cpu", cg), &u.CPU)
	}
	if u.IsIdle(last) {
		u.CPU.User, u.CPU.System, u.IO, u.Threads = last.CPU.User, last.CPU.System, last.IO, last.Threads
		u.Memory.Peak, u.Memory.Failures, u.Memory.OOMKills = last.Memory.Peak, last.Memory.Failures, last.Memory.OOMKills
		return nil
	}
	f.memoryEventsV1(memory, &u.Memory)
	f.processorV1(account, &u.CPU)
	if u.Limits.Memory > 0 {
		u.Memory.Failures = f.number(memory, "memory.failcnt")
	}
	u.Threads = f.number(r.m.Dir("pids", cg), "pids.current")
	u.IO = r.io(cg, f.ioV1, r.m.Dir("blkio", cg))
	return nil
}

func (r *Reader) limitsV1(cg string) (l Limits) {
	f := &r.files
	dir := r.m.Dir("memory", cg)
	l.Memory, _ = f.limitV1(dir, "memory.limit_in_bytes")
	l.Swap, l.SwapLimited = f.limitV1(dir, "memory.memsw.limit_in_bytes")
	l.Reservation, _ = f.limitV1(dir, "memory.soft_limit_in_bytes")
	dir = r.m.Dir("cpu", cg)
	l.CPUQuota, l.CPUPeriod, l.CPUShares = f.number(dir, "cpu.cfs_quota_us"), f.number(dir, "cpu.cfs_period_us"), f.number(dir, "cpu.shares")
	l.Threads = f.number(r.m.Dir("pids", cg), "pids.max")
	return l
}

// limitV1 reads a limit of memory, which is 0 and false if there is none.
func (f *files) limitV1(dir, name string) (bytes uint64, limited bool) {
	if n := f.number(dir, name); n < unlimited {
		return n, true
	}
	return 0, false
}

func (f *files) processorV1(dir string, c *CPUUsage) {
	f.each(dir, "cpuacct.stat", func(key []byte, v uint64) {
		if string(key) == "user" {
			c.User = time.Duration(v) * tick
		} else {
			c.System = time.Duration(v) * tick
		}
	})
}

func (f *files) throttlingV1(dir string, c *CPUUsage) {
	f.each(dir, "cpu.stat", func(key []byte, v uint64) {
		switch string(key) {
		case "nr_periods":
			c.Periods = v
		case "nr_throttled":
			c.ThrottledPeriods = v
		case "throttled_time":
			c.Throttled = time.Duration(v)
		case "nr_bursts":
			c.BurstPeriods = v
		case "burst_time":
			c.Burst = time.Duration(v)
		}
	})
}

// memoryV1 reports whether the file exists.
func (f *files) memoryV1(dir string, m *MemoryUsage) bool {
	if !f.each(dir, "memory.stat", func(key []byte, v uint64) {
		switch string(key) {
		case "total_rss":
			m.Anon = v
		case "total_cache":
			m.Cache = v
		case "total_mapped_file":
			m.Mapped = v
		case "total_swap":
			m.Swap = v
		case "total_active_file":
			m.ActiveFile = v
		case "total_inactive_file":
			m.InactiveFile = v
		case "total_dirty":
			m.Dirty = v
		case "total_writeback":
			m.Writeback = v
		case "total_workingset_refault_file":
			m.RefaultedFilePages = v
		case "total_workingset_refault_anon":
			m.RefaultedAnon = v
		case "total_pgfault":
			m.PageFaults = v
		case "total_pgmajfault":
			m.MajorPageFaults = v
		}
	}) {
		return false
	}
	m.Usage = f.number(dir, "memory.usage_in_bytes")
	return true
}

func (f *files) memoryEventsV1(dir string, m *MemoryUsage) {
	f.each(dir, "memory.oom_control", func(key []byte, v uint64) {
		if string(key) == "oom_kill" {
			m.OOMKills = v
		}
	})
	m.Peak = f.number(dir, "memory.max_usage_in_bytes")
}

// ioV1 reads lines such as "8:0 Read 4096".
func (f *files) ioV1(dir string) (all []DeviceIO, below bool) {
	each := func(name string, fn func(io *DeviceIO, operation string, value uint64)) {
		data := f.read(dir, name+"_recursive")
		if below = data != nil; !below {
			data = f.read(dir, name)
		}
		for line := range bytes.Lines(data) {
			fields := bytes.Fields(line)
			if len(fields) != 3 {
				continue // the total
			}
			major, minor, _ := bytes.Cut(fields[0], []byte{':'})
			fn(device(&all, uint32(number(major)), uint32(number(minor))), string(fields[1]), number(fields[2]))
		}
	}
	each("blkio.throttle.io_service_bytes", func(io *DeviceIO, operation string, value uint64) {
		switch operation {
		case "Read":
			io.ReadBytes = value
		case "Write":
			io.WriteBytes = value
		}
	})
	if len(all) == 0 {
		return nil, below
	}
	each("blkio.throttle.io_serviced", func(io *DeviceIO, operation string, value uint64) {
		switch operation {
		case "Read":
			io.Reads = value
		case "Write":
			io.Writes = value
		}
	})
	return all, below
}

// device returns the entry of a device, which it adds if it is missing.
func device(all *[]DeviceIO, major, minor uint32) *DeviceIO {
	for i := range *all {
		if io := &(*all)[i]; io.Major == major && io.Minor == minor {
			return io
		}
	}
	*all = append(*all, DeviceIO{Major: major, Minor: minor})
	return &(*all)[len(*all)-1]
}
