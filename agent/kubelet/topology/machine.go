// Package topology describes how a machine's CPUs and memory are arranged, and decides on which NUMA nodes a
// container gets its resources. The decision is that of upstream's topology manager (KEP-693): each kind of
// resource gives hints where it could be provided, and a policy merges them.
//
//	machine, err := topology.Read("/sys", capacity)
//	policy, err := topology.NewPolicy(machine, topology.Options{Policy: topology.Restricted})
//	hint, ok := policy.Merge([][]topology.Hint{cpus, memory, devices})
package topology

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/cpuset"
)

// CPU is a logical CPU, which is one thread of a core.
type CPU struct {
	ID int
	// Core and Cache identify the core and the last-level cache (upstream's "uncore cache") by their lowest CPUs.
	Core, Cache  int
	Socket, Node int
}

// Amounts are bytes of memory, and of huge pages of each size.
type Amounts map[corev1.ResourceName]int64

// AmountsOf returns the memory and the huge pages in a list.
func AmountsOf(list corev1.ResourceList) Amounts {
	out := Amounts{}
	for name, q := range list {
		if name == corev1.ResourceMemory || strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix) {
			out[name] = q.Value()
		}
	}
	return out
}

// Node is a NUMA node.
type Node struct {
	ID int
	// Memory has the huge pages, and the memory that is left beside them.
	Memory Amounts
	// Distances are the kernel's relative costs of an access to each node, in the order of Machine.Nodes.
	Distances []int
}

// Machine has the CPUs that are online and the NUMA nodes, both sorted by ID.
type Machine struct {
	CPUs  []CPU
	Nodes []Node
}

// Read reads the topology from sysfs, which is mounted at sys. If the kernel was built without NUMA, there is one
// node, with the memory and the huge pages in capacity.
func Read(sys string, capacity corev1.ResourceList) (*Machine, error) {
	dir := filepath.Join(sys, "devices", "system")
	online, err := readList(dir, "cpu", "online")
	if err != nil {
		return nil, fmt.Errorf("read which CPUs are online: %w", err)
	}
	m := &Machine{}
	for _, id := range online.List() {
		m.CPUs = append(m.CPUs, readCPU(filepath.Join(dir, "cpu", "cpu"+strconv.Itoa(id)), id))
	}
	nodes, err := readList(dir, "node", "online")
	if os.IsNotExist(err) {
		m.Nodes = []Node{{Memory: besideHugePages(AmountsOf(capacity)), Distances: []int{0}}}
		return m, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read which NUMA nodes are online: %w", err)
	}
	for _, id := range nodes.List() {
		if err := m.readNode(filepath.Join(dir, "node", "node"+strconv.Itoa(id)), id); err != nil {
			return nil, fmt.Errorf("read NUMA node %d: %w", id, err)
		}
	}
	return m, nil
}

// readCPU tolerates missing files, because kernels of small boxes and virtual machines leave out what they do not know.
func readCPU(dir string, id int) CPU {
	cpu := CPU{ID: id, Core: id, Socket: max(int(readNumber(dir, "topology", "physical_package_id")), 0)}
	if threads, err := readList(dir, "topology", "thread_siblings_list"); err == nil && !threads.IsEmpty() {
		cpu.Core = threads.List()[0]
	}
	cpu.Cache = cpu.Socket
	caches, _ := filepath.Glob(filepath.Join(dir, "cache", "index*")) // cannot fail
	for _, cache := range caches {
		if readNumber(cache, "level") != 3 {
			continue
		}
		if users, err := readList(cache, "shared_cpu_list"); err == nil && !users.IsEmpty() {
			cpu.Cache = users.List()[0]
		}
	}
	return cpu
}

func (m *Machine) readNode(dir string, id int) error {
	cpus, err := readList(dir, "cpulist")
	if err != nil {
		return err
	}
	for i := range m.CPUs {
		if cpus.Contains(m.CPUs[i].ID) {
			m.CPUs[i].Node = id
		}
	}
	meminfo, err := read(dir, "meminfo")
	if err != nil {
		return err
	}
	var kilobytes int64
	_, total, _ := strings.Cut(meminfo, "MemTotal:")
	if _, err := fmt.Sscan(total, &kilobytes); err != nil {
		return fmt.Errorf("find MemTotal in meminfo: %w", err)
	}
	memory := Amounts{corev1.ResourceMemory: kilobytes << 10}
	pools, _ := filepath.Glob(filepath.Join(dir, "hugepages", "hugepages-*kB")) // cannot fail
	for _, pool := range pools {
		if _, err := fmt.Sscanf(filepath.Base(pool), "hugepages-%dkB", &kilobytes); err == nil {
			name := corev1.ResourceHugePagesPrefix + resource.NewQuantity(kilobytes<<10, resource.BinarySI).String()
			memory[corev1.ResourceName(name)] = readNumber(pool, "nr_hugepages") * kilobytes << 10
		}
	}
	node := Node{ID: id, Memory: besideHugePages(memory)}
	distances, _ := read(dir, "distance") // NewPolicy complains if it needs them
	for word := range strings.FieldsSeq(distances) {
		n, _ := strconv.Atoi(word)
		node.Distances = append(node.Distances, n)
	}
	m.Nodes = append(m.Nodes, node)
	return nil
}

func besideHugePages(a Amounts) Amounts {
	for name, size := range a {
		if name != corev1.ResourceMemory {
			a[corev1.ResourceMemory] -= size
		}
	}
	return a
}

// Restrict leaves out the CPUs and the memory that pods cannot get, because the box is a container with a cpuset.
func (m *Machine) Restrict(cpus, memoryNodes cpuset.CPUSet) {
	m.CPUs = slices.DeleteFunc(m.CPUs, func(c CPU) bool { return !cpus.Contains(c.ID) })
	for i := range m.Nodes {
		if !memoryNodes.Contains(m.Nodes[i].ID) {
			m.Nodes[i].Memory = nil
		}
	}
}

// CPUSet returns all CPUs.
func (m *Machine) CPUSet() cpuset.CPUSet {
	ids := make([]int, len(m.CPUs))
	for i, c := range m.CPUs {
		ids[i] = c.ID
	}
	return cpuset.New(ids...)
}

// Mask returns all NUMA nodes. It fails if one has an ID that does not fit into a Mask.
func (m *Machine) Mask() (Mask, error) {
	var all Mask
	for _, n := range m.Nodes {
		if n.ID >= maxNodes {
			return 0, fmt.Errorf("this box has a NUMA node %d, and only those below %d are supported", n.ID, maxNodes)
		}
		all |= MaskOf(n.ID)
	}
	return all, nil
}

func read(path ...string) (string, error) {
	data, err := os.ReadFile(filepath.Join(path...))
	return strings.TrimSpace(string(data)), err
}

func readList(path ...string) (cpuset.CPUSet, error) {
	text, err := read(path...)
	if err != nil {
		return cpuset.CPUSet{}, err
	}
	return cpuset.Parse(text)
}

// readNumber returns 0 if the file has no number.
func readNumber(path ...string) int64 {
	text, _ := read(path...)
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
