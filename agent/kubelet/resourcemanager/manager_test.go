package resourcemanager

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/memorymanager"
	"skiff/agent/kubelet/topology"
	"skiff/agent/kubelet/topology/topologytest"
	"skiff/internal/metric/metrictest"
)

var allPolicies = Options{staticCPU, staticMemory, topology.Options{Policy: topology.SingleNUMANode}}

func expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestWhichPods(t *testing.T) {
	burstable, wholePod := newPod("a 1/1Gi"), newPod("a 1/1Gi")
	burstable.Spec.Containers[0].Resources.Limits = nil
	wholePod.Spec.Resources = &wholePod.Spec.Containers[0].Resources
	m := start(t, config(t, topologytest.Machine(t, laptop), allPolicies))
	for what, pod := range map[string]*corev1.Pod{"burstable": burstable, "with resources for the whole pod": wholePod} {
		expect(t, what, []any{m.Manages(pod), allPolicies.HasExclusiveCPUs(pod), admit(m, pod, fakeDevices{}), m.Pods()}, "[false false @ []]")
	}
	expect(t, "a fraction is exclusive", allPolicies.HasExclusiveCPUs(newPod("a 1500m/1Gi")), false)
	expect(t, "an init container is exclusive", allPolicies.HasExclusiveCPUs(newPod("a init:1/1Gi 1500m/1Gi")), true)
}

func TestSharedPool(t *testing.T) {
	for strict, want := range map[bool]string{false: "[0-7 0-1,3-4,7 1 0-1,3-4,7]", true: "[0,2-7 0,3-4,7 1 0,3-4,7]"} {
		m := start(t, config(t, topologytest.Machine(t, laptop), Options{CPU: cpumanager.Options{Static: true, Reserved: cpuset.New(1), StrictReservation: strict}}))
		var pools []string
		for _, change := range []func(){
			func() {},
			func() { m.pods["a"] = &podAssignments{Containers: []assignment{{Name: "0", CPUs: []int{2, 5, 6}}}} },
			func() { admit(m, newPod("b 4/1Gi"), fakeDevices{}) },
			func() { m.Release("b") },
		} {
			change()
			pools = append(pools, m.Cpuset("other", "0").CPUs)
		}
		expect(t, fmt.Sprint("strict: ", strict), pools, want)
	}
}

func TestRestart(t *testing.T) {
	cfg := config(t, topologytest.Machine(t, twoSockets), allPolicies)
	m := start(t, cfg)
	admit(m, newPod("a 6/1Gi"), fakeDevices{})
	expect(t, "b", admit(m, newPod("b 2/1Gi"), fakeDevices{}), "4,12@1")
	m.Release("a")
	expect(t, "c", admit(m, newPod("c 2/1Gi"), fakeDevices{}), "1,9@0")

	// Nothing has to be done to stop, so this is also what a killed process leaves.
	m = start(t, cfg)
	expect(t, "b before it is admitted again", m.Cpuset("b", "0"), "{4,12 1 true}")
	expect(t, "d", admit(m, newPod("d 6/1Gi"), fakeDevices{}), "5-7,13-15@1")
	var devices topology.Mask
	expect(t, "b", admit(m, newPod("b 2/1Gi"), fakeDevices{allocate: func(nodes topology.Mask) error { devices = nodes; return nil }}), "4,12@1")
	expect(t, "the nodes of b's devices", devices.IDs(), "[1]")

	for what, c := range map[string]struct {
		change func(*Config)
		keeps  string
	}{
		"another reserved CPU":  {func(c *Config) { c.CPU.Reserved = cpuset.New(4) }, "[c d]"},
		"another policy":        {func(c *Config) { c.Memory.Static = false }, "[]"},
		"a smaller machine":     {func(c *Config) { c.Machine = topologytest.Machine(t, laptop) }, "[]"},
		"a node without memory": {func(c *Config) { c.Machine.Restrict(c.Machine.CPUSet(), cpuset.New(0)) }, "[c]"},
	} {
		changed := cfg
		changed.Machine = topologytest.Machine(t, twoSockets)
		c.change(&changed)
		expect(t, what, slices.Sorted(slices.Values(start(t, changed).Pods())), c.keeps)
	}

	for _, content := range []string{"{", `{"staticCPU":true,"staticMemory":true,"pods":{"a":null}}`} {
		if err := os.WriteFile(cfg.RecordFile, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(t, "after "+content, admit(start(t, cfg), newPod("a 2/1Gi"), fakeDevices{}), "1,9@0")
	}
}

func TestDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config(t, topologytest.Machine(t, twoSockets), allPolicies)
		m, answer, results := start(t, cfg), make(chan error), make(chan string)
		var asked []topology.Mask
		onSecond := fakeDevices{hints: [][]topology.Hint{{{Nodes: 0b10, Preferred: true}}}, allocate: func(nodes topology.Mask) error {
			asked = append(asked, nodes)
			return <-answer
		}}
		for _, pod := range []string{"a 8/1Gi", "b 2/1Gi"} {
			go func() { results <- admit(m, newPod(pod), onSecond) }()
			synctest.Wait()
		}
		expect(t, "a pod without devices, while a plugin hangs", admit(m, newPod("c 2/1Gi"), fakeDevices{}), "1,9@0")
		expect(t, "the record", start(t, cfg).Pods(), "[c]")
		answer <- errors.New("the plugin fails")
		expect(t, "a", <-results, "the plugin fails")
		answer <- nil
		expect(t, "b", <-results, "4,12@1")
		expect(t, "the nodes of the devices", asked, "[2 2]")
		expect(t, "too many CPUs for the device's node", admit(m, newPod("d 7/1Gi"), onSecond), noLocality)
	})
}

func TestSettings(t *testing.T) {
	reserve := func(r map[int]topology.Amounts) func(*Config) {
		return func(c *Config) { c.Memory = memorymanager.Options{Static: true, Reserved: r} }
	}
	for want, change := range map[string]func(*Config){
		"cpu-manager-policy: between 1 and 16 CPUs must be reserved on this box, not 17": func(c *Config) { c.Reserved["cpu"] = resource.MustParse("16100m") },
		"reserved-memory: the memory adds up to 512Mi, but must be 1Gi":                  reserve(map[int]topology.Amounts{1: {"memory": 512 << 20}}),
		"reserved-memory: this box has no memory on a NUMA node 2":                       reserve(map[int]topology.Amounts{2: {"memory": 1 << 30}}),
		"reserved-memory: cannot reserve 1Gi of hugepages-1Gi on NUMA node 0":            reserve(map[int]topology.Amounts{0: {"hugepages-1Gi": 1 << 30}}),
	} {
		cfg := config(t, topologytest.Machine(t, twoSockets), allPolicies)
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestPodResources(t *testing.T) {
	cfg := config(t, topologytest.Machine(t, twoSockets), allPolicies)
	cfg.Memory.Reserved = map[int]topology.Amounts{0: {"hugepages-2Mi": 1 << 30}, 1: {"memory": reservedMemory}}
	m := start(t, cfg)
	admit(m, newPod("a 2/1Gi/2Mi"), fakeDevices{})
	var got []string
	cpus, memory := m.Container("a", "0")
	all, allMemory := m.Allocatable()
	for _, one := range slices.Concat(memory, allMemory) {
		got = append(got, fmt.Sprintf("%s=%dMi@%d", one.MemoryType, one.Size>>20, one.Topology.Nodes[0].ID))
	}
	expect(t, "CPUs", []any{cpus, len(all), all[0]}, "[[4 12] 15 1]")
	expect(t, "memory", got, "[hugepages-2Mi=2Mi@1 memory=1024Mi@1 memory=8192Mi@0 hugepages-2Mi=1024Mi@1 memory=7168Mi@1]")
}

func TestMetrics(t *testing.T) {
	m := start(t, config(t, topologytest.Machine(t, twoSockets), allPolicies))
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m)
	admit(m, newPod("a 8/1Gi 500m/1Gi"), fakeDevices{})
	admit(m, newPod("b 8/1Gi"), fakeDevices{})
	values := metrictest.Values(t, registry)
	for name, want := range map[string]float64{
		"cpu_manager_pinning_requests_total": 1, "memory_manager_pinning_requests_total": 2, "cpu_manager_pinning_errors_total": 0,
		"cpu_manager_exclusive_cpu_allocation_count": 8, "cpu_manager_shared_pool_size_millicores": 7000, "cpu_manager_allocation_per_numa 1": 8,
		"topology_manager_admission_requests_total": 2, "topology_manager_admission_errors_total": 1, "topology_manager_admission_duration_ms": 2,
		"container_aligned_compute_resources_count numa_node container": 2, "container_aligned_compute_resources_failure_count numa_node container": 1,
	} {
		if got, ok := values["kubelet_"+name]; !ok || got != want {
			t.Errorf("%s = %v (%v), want %v", name, got, ok, want)
		}
	}
	metrictest.Page{Path: "../../../docs/operations/metrics.md", All: []string{"Nodes with policies for CPUs or memory"}}.Check(t, registry)
}
