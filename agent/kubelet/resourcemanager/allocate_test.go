package resourcemanager

import (
	"strings"
	"testing"

	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/memorymanager"
	"skiff/agent/kubelet/topology"
	"skiff/agent/kubelet/topology/topologytest"
)

var (
	staticCPU    = cpumanager.Options{Static: true}
	staticMemory = memorymanager.Options{Static: true}
)

// history is a node on which pods come and go. A step is a pod as in newPod, followed by " -> " and the result of admit. A pod
// that occurs for the second time goes.
type history struct {
	shape   topologytest.Shape
	options Options
	steps   []string
}

const noLocality = "TopologyAffinityError: Resources cannot be allocated with Topology locality"

// histories have upstream's results, which TestLikeKubelet checks.
var histories = map[string]history{
	"whole cores first, then the core that is in use": {laptop, Options{CPU: staticCPU}, []string{
		"a 2/1Gi -> 1,5@", "b 1/1Gi 1500m/1Gi -> 4@ @", "c 3/1Gi -> 2-3,6@",
		"d 2/1Gi -> UnexpectedAdmissionError: Allocate failed due to not enough cpus available to satisfy request: requested=2, available=1, which is unexpected",
		"a 2/1Gi", "e 3/1Gi -> 1,5,7@",
	}},
	"init containers pass on their CPUs, sidecars do not": {laptop, Options{CPU: staticCPU}, []string{
		"a init:2/1Gi sidecar:2/1Gi init:2/1Gi 2/1Gi -> 1,5@ 1,5@ 2,6@ 2,6@", "b 3/1Gi -> 3-4,7@",
	}},
	"a rejected pod keeps nothing": {laptop, Options{CPU: staticCPU}, []string{
		"a 6/1Gi 2/1Gi -> UnexpectedAdmissionError: Allocate failed due to not enough cpus available to satisfy request: requested=2, available=1, which is unexpected",
		"b 7/1Gi -> 1-7@",
	}},
	"whole sockets": {twoSockets, Options{CPU: staticCPU}, []string{"a 10/1Gi -> 1,4-7,9,12-15@"}},
	"full-pcpus-only": {laptop, Options{CPU: cpumanager.Options{Static: true, FullCores: true}}, []string{
		"a 1/1Gi -> SMTAlignmentError: SMT Alignment Error: requested 1 cpus not multiple cpus per core = 2", "b 4/1Gi -> 1-2,5-6@",
		"c 4/1Gi -> SMTAlignmentError: SMT Alignment Error: not enough free physical CPUs: available physical CPUs = 2, requested CPUs = 4, CPUs per core = 2",
	}},
	"distribute-cpus-across-numa": {twoSockets, Options{CPU: cpumanager.Options{Static: true, DistributeAcrossNUMA: true}}, []string{
		"a 10/1Gi -> 1-2,4-6,8-10,12-13@", "b 2/1Gi -> 7,15@",
	}},
	"prefer-align-cpus-by-uncorecache": {chiplets, Options{CPU: cpumanager.Options{Static: true, AlignByCache: true}}, []string{
		"a 2/1Gi -> 1-2@", "b 2/1Gi -> 4-5@", "c 6/1Gi -> 6-11@",
	}},
	"a node serves one group": {fourNodes, Options{Memory: staticMemory}, []string{
		"a 1/1Gi -> @0", "b 1/10Gi -> @1-2", "c 1/7Gi -> @3", "d 1/6Gi 1/6Gi -> @0 @1-2",
		"e 1/2Gi -> UnexpectedAdmissionError: Allocate failed due to [memorymanager] failed to get the default NUMA affinity, no NUMA nodes with enough memory is available, which is unexpected",
	}},
	"huge pages and memory are on the same nodes": {twoSockets, Options{Memory: staticMemory}, []string{
		"a 1/1Gi/768Mi -> @0", "b 1/1Gi/512Mi -> @1", "c 1/1Gi -> @0",
	}},
	"init containers pass on their memory": {twoSockets, Options{Memory: staticMemory}, []string{
		"a init:1/6Gi 1/4Gi 1/3Gi -> @0 @0 @0", "b 1/1Gi -> @1",
	}},
	"single-numa-node": {twoSockets, Options{staticCPU, staticMemory, topology.Options{Policy: topology.SingleNUMANode}}, []string{
		"a 4/1Gi 4/1Gi -> 1-2,9-10@0 4-5,12-13@1", "b 5/1Gi -> " + noLocality, "c 2/7Gi -> 6,14@1",
		"d 1/9Gi -> UnexpectedAdmissionError: Allocate failed due to [memorymanager] failed to find NUMA nodes to extend the current topology hint, which is unexpected",
	}},
	"pod scope": {twoSockets, Options{staticCPU, staticMemory, topology.Options{Policy: topology.SingleNUMANode, PodScope: true}}, []string{
		"a 4/1Gi 4/1Gi -> 4-5,12-13@1 6-7,14-15@1", "b 4/1Gi 4/1Gi -> " + noLocality, "c init:6/1Gi 2/1Gi 2/1Gi -> 1-3,9-11@0 1,9@0 2,10@0",
	}},
	"restricted": {twoSockets, Options{CPU: staticCPU, Topology: topology.Options{Policy: topology.Restricted}}, []string{
		"a 10/1Gi -> 1,4-7,9,12-15@", "a 10/1Gi", "b 4/1Gi 4/1Gi -> 1-2,9-10@ 4-5,12-13@", "c 6/1Gi -> " + noLocality,
	}},
	"best-effort": {twoSockets, Options{CPU: staticCPU, Topology: topology.Options{Policy: topology.BestEffort}}, []string{
		"b 4/1Gi 4/1Gi -> 1-2,9-10@ 4-5,12-13@", "c 6/1Gi -> 3,6-7,11,14-15@",
	}},
	"prefer-closest-numa-nodes": {fourNodes, Options{staticCPU, staticMemory, topology.Options{Policy: topology.Restricted, PreferClosest: true}}, []string{
		"a 8/10Gi -> 1,6-8,13,18-20@0,2",
	}},
}

// play returns the results of the steps in which a pod comes, and what they should be.
func (h history) play(t *testing.T, machine *topology.Machine) (got, want []string) {
	m, seen := start(t, config(t, machine, h.options)), map[string]bool{}
	for _, step := range h.steps {
		text, result, _ := strings.Cut(step, " -> ")
		pod := newPod(text)
		if seen[pod.Name] {
			m.Release(pod.UID)
		} else {
			got, want = append(got, admit(m, pod, fakeDevices{})), append(want, result)
		}
		seen[pod.Name] = true
	}
	return got, want
}

func TestAllocate(t *testing.T) {
	for name, h := range histories {
		got, want := h.play(t, topologytest.Machine(t, h.shape))
		for i := range got {
			if got[i] != want[i] {
				t.Errorf("%s, pod %d: %s, want %s", name, i, got[i], want[i])
			}
		}
	}
}

// TestManyNodes has far more ways to distribute the CPUs than can be tried.
func TestManyNodes(t *testing.T) {
	machine := topologytest.Machine(t, topologytest.Shape{Sockets: 4, Nodes: 32, Caches: 32, Cores: 64, Threads: 1})
	m := start(t, config(t, machine, Options{
		cpumanager.Options{Static: true, DistributeAcrossNUMA: true}, staticMemory, topology.Options{Policy: topology.BestEffort, MaxNUMANodes: 32},
	}))
	admit(m, newPod("a 33/1Gi"), fakeDevices{})
	if cpus, memory := m.Container("a", "0"); len(cpus) != 33 || len(memory) != 1 {
		t.Errorf("CPUs %v, memory %v", cpus, memory)
	}
}
