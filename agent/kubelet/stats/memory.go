package stats

import (
	"bytes"
	"errors"

	"skiff/agent/kubelet/cgroup"
)

// Memory is the use of the machine's memory and swap space in bytes.
type Memory struct {
	Total, Free, Anon, File, InactiveFile uint64
	SwapTotal, SwapFree                   uint64
	// HugePages is set aside for huge pages, whether they are in use or not.
	HugePages uint64
	// Obtainable is MemAvailable: what is free, or a cache. That includes the code of the programs that run.
	Obtainable uint64
}

// ReadMemory reads /proc/meminfo.
func ReadMemory() (Memory, error) { return parseMemory(cgroup.ReadFile("/proc/meminfo")) }

func parseMemory(meminfo []byte) (m Memory, err error) {
	for line := range bytes.Lines(meminfo) {
		name, value, _ := bytes.Cut(line, []byte{':'})
		n := kilobytes(value)
		switch string(name) {
		case "MemTotal":
			m.Total = n
		case "MemFree":
			m.Free = n
		case "MemAvailable":
			m.Obtainable = n
		case "AnonPages":
			m.Anon = n
		case "Buffers", "Cached", "SwapCached": // all pages of files, as the kernel counts them for cgroups
			m.File += n
		case "Inactive(file)":
			m.InactiveFile = n
		case "Hugetlb":
			m.HugePages = n
		case "SwapTotal":
			m.SwapTotal = n
		case "SwapFree":
			m.SwapFree = n
		}
	}
	if m.Total == 0 {
		return m, errors.New("/proc/meminfo has no MemTotal")
	}
	return m, nil
}

// kilobytes parses a value such as "  16384 kB".
func kilobytes(value []byte) (n uint64) {
	for _, c := range value {
		if c >= '0' && c <= '9' {
			n = n*10 + uint64(c-'0')
		}
	}
	return n << 10
}

// WorkingSet is the memory that the kernel cannot reclaim easily. Upstream's kubelet computes it in the same way,
// from the root cgroup.
func (m Memory) WorkingSet() uint64 {
	usage := m.Anon + m.File
	return min(usage-min(usage, m.InactiveFile), m.Total)
}

// Available is the rest without the huge pages, of which the kubelet's memory.available signal consists.
func (m Memory) Available() uint64 { return m.Total - min(m.WorkingSet()+m.HugePages, m.Total) }
