package cgroup

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"time"
)

func (r *Reader) readV2(cg string, u, last *Usage, all bool) error {
	f, dir := &r.files, filepath.Join(r.m.root, cg)
	f.enter(dir)
	if !f.cpuV2(dir, &u.CPU) && !exists(dir) { // older kernels have no cpu.stat in the root
		return fs.ErrNotExist
	}
	f.memoryV2(dir, &u.Memory)
	if !all {
		return nil
	}
	u.Pressure = f.pressure(dir) // processes also wait without running
	if u.IsIdle(last) {
		u.IO, u.Threads = last.IO, last.Threads
		if last.Memory.Dirty+last.Memory.Writeback > 0 { // the kernel writes it later
			u.IO = r.io(cg, f.ioV2, dir)
		}
		u.Memory.Peak, u.Memory.High, u.Memory.Max, u.Memory.OOMKills = last.Memory.Peak, last.Memory.High, last.Memory.Max, last.Memory.OOMKills
		return nil
	}
	f.memoryEventsV2(dir, &u.Memory)
	u.IO = r.io(cg, f.ioV2, dir)
	u.Threads = f.number(dir, "pids.current")
	return nil
}

func (r *Reader) limitsV2(cg string) (l Limits) {
	f, dir := &r.files, filepath.Join(r.m.root, cg)
	quota, period, _ := bytes.Cut(bytes.TrimSpace(f.read(dir, "cpu.max")), []byte{' '})
	l.CPUQuota, l.CPUPeriod, l.CPUShares = number(quota), number(period), WeightToShares(f.number(dir, "cpu.weight"))
	l.Memory, l.Reservation = f.number(dir, "memory.max"), f.number(dir, "memory.min")
	l.Swap, l.SwapLimited = f.swapLimitV2(dir)
	l.Threads = f.number(dir, "pids.max")
	return l
}

func (f *files) swapLimitV2(dir string) (size uint64, limited bool) {
	data := bytes.TrimSpace(f.read(dir, "memory.swap.max"))
	return number(data), string(data) != "max"
}

// cpuV2 reports whether the file exists. Cgroups have it even without the controller.
func (f *files) cpuV2(dir string, c *CPUUsage) bool {
	return f.each(dir, "cpu.stat", func(key []byte, v uint64) {
		switch string(key) {
		case "usage_usec":
			c.Total = microseconds(v)
		case "user_usec":
			c.User = microseconds(v)
		case "system_usec":
			c.System = microseconds(v)
		case "nr_periods":
			c.Periods = v
		case "nr_throttled":
			c.ThrottledPeriods = v
		case "throttled_usec":
			c.Throttled = microseconds(v)
		case "nr_bursts":
			c.BurstPeriods = v
		case "burst_usec":
			c.Burst = microseconds(v)
		}
	})
}

func microseconds(v uint64) time.Duration { return time.Duration(v) * time.Microsecond }

func (f *files) memoryV2(dir string, m *MemoryUsage) {
	f.each(dir, "memory.stat", func(key []byte, v uint64) {
		switch string(key) {
		case "anon":
			m.Anon = v
		case "file":
			m.Cache = v
		case "kernel":
			m.Kernel = v
		case "slab_reclaimable":
			m.ReclaimableSlab = v
		case "file_mapped":
			m.Mapped = v
		case "file_dirty":
			m.Dirty = v
		case "file_writeback":
			m.Writeback = v
		case "active_file":
			m.ActiveFile = v
		case "inactive_file":
			m.InactiveFile = v
		case "pgfault":
			m.PageFaults = v
		case "pgmajfault":
			m.MajorPageFaults = v
		case "pgscan":
			m.Scanned = v
		case "pgsteal":
			m.Reclaimed = v
		case "workingset_refault_file":
			m.RefaultedFilePages = v
		case "workingset_refault_anon":
			m.RefaultedAnon = v
		}
	})
	m.Swap = f.number(dir, "memory.swap.current")
	if m.Usage = f.number(dir, "memory.current"); m.Usage == 0 {
		m.Usage = m.Anon + m.Cache // the kernel's root cgroup has no such file
	}
}

func (f *files) memoryEventsV2(dir string, m *MemoryUsage) {
	m.Peak = f.number(dir, "memory.peak")
	f.each(dir, "memory.events", func(key []byte, v uint64) {
		switch string(key) {
		case "high":
			m.High = v
		case "max":
			m.Max = v
		case "oom_kill":
			m.OOMKills = v
		}
	})
}

// ioV2 reads lines such as "8:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0".
func (f *files) ioV2(dir string) (all []DeviceIO, below bool) {
	for line := range bytes.Lines(f.read(dir, "io.stat")) {
		device, values, _ := bytes.Cut(line, []byte{' '})
		major, minor, ok := bytes.Cut(device, []byte{':'})
		if !ok {
			continue
		}
		io := DeviceIO{Major: uint32(number(major)), Minor: uint32(number(minor))}
		for field := range bytes.FieldsSeq(values) {
			key, value, _ := bytes.Cut(field, []byte{'='})
			switch string(key) {
			case "rbytes":
				io.ReadBytes = number(value)
			case "wbytes":
				io.WriteBytes = number(value)
			case "rios":
				io.Reads = number(value)
			case "wios":
				io.Writes = number(value)
			}
		}
		all = append(all, io)
	}
	return all, true
}

func (f *files) pressure(dir string) *Pressure {
	return parsePressure(func(resource string) []byte { return f.read(dir, resource+".pressure") })
}

// ReadPressure returns how long the processes of the whole machine have waited, nil if the kernel does not report it. It does so
// without cgroup v2 as well.
func ReadPressure() *Pressure {
	return parsePressure(func(resource string) []byte { return ReadFile("/proc/pressure/" + resource) })
}

func parsePressure(read func(resource string) []byte) *Pressure {
	var p Pressure
	for _, one := range []struct {
		resource string
		out      *Stall
	}{{"cpu", &p.CPU}, {"memory", &p.Memory}, {"io", &p.IO}} {
		data := read(one.resource)
		if data == nil {
			return nil
		}
		for line := range bytes.Lines(data) {
			if kind, values, _ := bytes.Cut(line, []byte{' '}); string(kind) == "some" {
				one.out.Some = stallTime(values)
			} else {
				one.out.Full = stallTime(values)
			}
		}
	}
	return &p
}

// stallTime parses values such as "avg10=0.00 avg60=0.00 avg300=0.00 total=0".
func stallTime(values []byte) (s StallTime) {
	for field := range bytes.FieldsSeq(values) {
		key, value, _ := bytes.Cut(field, []byte{'='})
		whole, hundredths, _ := bytes.Cut(value, []byte{'.'})
		percent := float64(number(whole)) + float64(number(hundredths))/100
		switch string(key) {
		case "avg10":
			s.Avg10 = percent
		case "avg60":
			s.Avg60 = percent
		case "avg300":
			s.Avg300 = percent
		case "total":
			s.Total = microseconds(number(value))
		}
	}
	return s
}
