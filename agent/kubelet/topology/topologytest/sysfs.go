// Package topologytest writes the sysfs of machines that tests do not run on.
package topologytest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/topology"
)

// Shape describes a machine. The numbers are those of the whole machine.
type Shape struct {
	Sockets, Nodes, Caches, Cores int
	// Threads is the number of CPUs per core. As on x86, the first threads of all cores have the lowest IDs.
	Threads int
}

// Each NUMA node has this much memory, including the huge pages, which have 2 MiB each.
const (
	NodeMemory    = 9 << 30
	NodeHugePages = 1 << 30
)

// Machine writes the sysfs of a machine and reads it. Nodes whose IDs are both even or both odd are closer than others.
func Machine(t testing.TB, s Shape) *topology.Machine {
	t.Helper()
	sys := t.TempDir()
	write := func(content any, path string, args ...any) {
		name := filepath.Join(sys, "devices", "system", fmt.Sprintf(path, args...))
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, fmt.Appendln(nil, content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(s.part(0, 1), "cpu/online")
	for cpu := range s.Cores * s.Threads {
		core := cpu % s.Cores
		write(core*s.Sockets/s.Cores, "cpu/cpu%d/topology/physical_package_id", cpu)
		write(s.part(core, s.Cores), "cpu/cpu%d/topology/thread_siblings_list", cpu)
		write(3, "cpu/cpu%d/cache/index3/level", cpu)
		write(s.part(core*s.Caches/s.Cores, s.Caches), "cpu/cpu%d/cache/index3/shared_cpu_list", cpu)
	}
	write(fmt.Sprintf("0-%d", s.Nodes-1), "node/online")
	for node := range s.Nodes {
		write(s.part(node, s.Nodes), "node/node%d/cpulist", node)
		write(fmt.Sprintf("Node %d MemTotal:       %d kB\nNode %[1]d MemFree:        1 kB", node, NodeMemory>>10), "node/node%d/meminfo", node)
		write(NodeHugePages>>21, "node/node%d/hugepages/hugepages-2048kB/nr_hugepages", node)
		distances := make([]string, s.Nodes)
		for other := range distances {
			distances[other] = []string{"12", "32"}[(node+other)%2]
		}
		distances[node] = "10"
		write(strings.Join(distances, " "), "node/node%d/distance", node)
	}
	m, err := topology.Read(sys, nil)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// part returns the CPUs in one of n equal parts of the machine.
func (s Shape) part(i, n int) cpuset.CPUSet {
	var ids []int
	for cpu := range s.Cores * s.Threads {
		if cpu%s.Cores*n/s.Cores == i {
			ids = append(ids, cpu)
		}
	}
	return cpuset.New(ids...)
}
