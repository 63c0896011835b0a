package resourcemanager

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/topology"
	"skiff/agent/kubelet/topology/topologytest"
)

// TestLikeKubelet compares the assignments with those of upstream's managers (test/oracle/kubelet), for histories and
// for random ones.
func TestLikeKubelet(t *testing.T) {
	program := os.Getenv("SKIFF_KUBELET")
	if program == "" {
		t.Skip("SKIFF_KUBELET is not set, run make oracle TEST=TestLikeKubelet")
	}
	all, random := slices.Collect(maps.Values(histories)), rand.New(rand.NewPCG(1, 2))
	for range 600 {
		all = append(all, randomHistory(random))
	}
	machines := map[topologytest.Shape]*topology.Machine{}
	var question []any
	for _, h := range all {
		if machines[h.shape] == nil {
			machines[h.shape] = topologytest.Machine(t, h.shape)
		}
		question = append(question, h.forUpstream(machines[h.shape]))
	}
	pods := 0
	for i, theirs := range askKubelet(t, program, question) {
		ours, _ := all[i].play(t, machines[all[i].shape])
		for j := range ours {
			pods++
			if ours[j] == theirs[j] {
				continue
			}
			if !intended(all[i], j, ours[j], theirs[j]) {
				t.Errorf("%+v %+v %q\npod %d: %s, upstream %s\nbefore: %q", all[i].shape, all[i].options, all[i].steps, j, ours[j], theirs[j], ours[:j])
			}
			break // the nodes differ from here on
		}
	}
	t.Logf("compared %d pods", pods)
}

// lacksNodes reports whether a pod is rejected because the topology manager's choice does not suit the memory manager.
func lacksNodes(result string) bool {
	return strings.Contains(result, "violates NUMA node allocation") || strings.Contains(result, "extend")
}

// intended reports whether upstream rejects a pod where Skiff does not on purpose (ADR 0037): it joins a group of nodes, and
// it counts the memory of init containers as reusable. If both reject it, upstream may have broken a group, with another message.
func intended(h history, pod int, ours, theirs string) bool {
	hasInit := slices.ContainsFunc(h.steps, func(step string) bool { return strings.HasPrefix(step, fmt.Sprintf("p%d init:", pod)) })
	return strings.Contains(theirs, "violates NUMA node allocation") || lacksNodes(theirs) && (hasInit || lacksNodes(ours))
}

func randomHistory(r *rand.Rand) history {
	shapes := []topologytest.Shape{
		laptop, twoSockets, chiplets, fourNodes, {Sockets: 2, Nodes: 2, Caches: 4, Cores: 16, Threads: 2},
		{Sockets: 4, Nodes: 2, Caches: 4, Cores: 12, Threads: 1}, {Sockets: 1, Nodes: 3, Caches: 3, Cores: 9, Threads: 4},
	}
	chance := func(n int) bool { return r.IntN(n) == 0 }
	h := history{shape: shapes[r.IntN(len(shapes))]}
	h.options.CPU = cpumanager.Options{Static: !chance(6), FullCores: chance(4), StrictReservation: chance(4), DistributeAcrossNUMA: chance(3)}
	h.options.CPU.AlignByCache = !h.options.CPU.DistributeAcrossNUMA && chance(2)
	h.options.Memory.Static = !h.options.CPU.Static || chance(2)
	h.options.Topology = topology.Options{
		Policy: []topology.PolicyName{topology.None, topology.BestEffort, topology.Restricted, topology.SingleNUMANode}[r.IntN(4)], PodScope: chance(2), PreferClosest: chance(2),
	}
	var running []string
	for i := range 12 {
		if len(running) > 0 && chance(2) {
			at := r.IntN(len(running))
			h.steps, running = append(h.steps, running[at]), slices.Delete(running, at, at+1)
		}
		pod, pages := fmt.Sprint("p", i), []string{"", "", "/256Mi", "/768Mi"}[r.IntN(4)]
		for _, kind := range [][]string{{""}, {""}, {"", ""}, {"init:", ""}, {"init:", "sidecar:", "init:", ""}}[r.IntN(5)] {
			cpus := fmt.Sprint(1 + r.IntN(h.shape.Cores*h.shape.Threads/(2+r.IntN(5))))
			if chance(8) {
				cpus = "500m"
			}
			pod += fmt.Sprintf(" %s%s/%dGi%s", kind, cpus, []int{1, 1, 2, 3, 5, 10}[r.IntN(6)], pages)
		}
		h.steps, running = append(h.steps, pod), append(running, pod)
	}
	return h
}

type object = map[string]any

// forUpstream returns the history in the format of test/oracle/kubelet.
func (h history) forUpstream(m *topology.Machine) object {
	var nodes []object
	for _, n := range m.Nodes {
		var cores []object
		for _, c := range m.CPUs {
			if c.Node != n.ID || c.ID != c.Core {
				continue
			}
			var threads []int
			for i := range h.shape.Threads {
				threads = append(threads, c.ID+i*h.shape.Cores)
			}
			cores = append(cores, object{"thread_ids": threads, "socket_id": c.Socket, "uncore_caches": []object{{"id": c.Cache}}})
		}
		nodes = append(nodes, object{
			"node_id": n.ID, "cores": cores, "distances": n.Distances, "memory": int64(topologytest.NodeMemory),
			"hugepages": []object{{"page_size": 2048, "num_pages": topologytest.NodeHugePages >> 21}},
		})
	}
	var pods []*corev1.Pod
	for _, step := range h.steps {
		text, _, _ := strings.Cut(step, " -> ")
		pods = append(pods, newPod(text))
	}
	cpu, align := h.options.CPU, h.options.Topology
	return object{
		"Machine": object{"num_cores": len(m.CPUs), "num_sockets": h.shape.Sockets, "topology": nodes}, "Pods": pods,
		"StaticCPU": cpu.Static, "ReservedCPUs": 1, "StaticMemory": h.options.Memory.Static, "ReservedMemory": object{"0": object{"memory": reservedMemory}},
		"CPUOptions": object{
			"full-pcpus-only": fmt.Sprint(cpu.FullCores), "distribute-cpus-across-numa": fmt.Sprint(cpu.DistributeAcrossNUMA),
			"strict-cpu-reservation": fmt.Sprint(cpu.StrictReservation), "prefer-align-cpus-by-uncorecache": fmt.Sprint(cpu.AlignByCache),
		},
		"TopologyPolicy": cmp.Or(align.Policy, topology.None), "TopologyScope": map[bool]string{false: "container", true: "pod"}[align.PodScope],
		"TopologyOptions": object{"prefer-closest-numa-nodes": fmt.Sprint(align.PreferClosest)},
	}
}

func askKubelet(t *testing.T, program string, question []any) (answers [][]string) {
	t.Helper()
	data, err := json.Marshal(question)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "managers")
	var log bytes.Buffer // it has a line for each rejected pod
	cmd.Stdin, cmd.Stderr = bytes.NewReader(data), &log
	if data, err = cmd.Output(); err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	if err := json.Unmarshal(data, &answers); err != nil || len(answers) != len(question) {
		t.Fatalf("%d answers to %d questions: %v", len(answers), len(question), err)
	}
	return answers
}
