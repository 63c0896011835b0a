package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"github.com/google/cadvisor/lib/model"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/kubelet/cm/cpumanager"
	cpustate "k8s.io/kubernetes/pkg/kubelet/cm/cpumanager/state"
	"k8s.io/kubernetes/pkg/kubelet/cm/cpumanager/topology"
	"k8s.io/kubernetes/pkg/kubelet/cm/memorymanager"
	memorystate "k8s.io/kubernetes/pkg/kubelet/cm/memorymanager/state"
	"k8s.io/kubernetes/pkg/kubelet/cm/topologymanager"
	"k8s.io/kubernetes/pkg/kubelet/lifecycle"
	"k8s.io/utils/cpuset"
)

// history has a node's settings, and the pods that come and go. A pod that occurs for the second time goes.
type history struct {
	Machine                       model.MachineInfo
	StaticCPU, StaticMemory       bool
	ReservedCPUs                  int
	ReservedMemory                map[int]map[corev1.ResourceName]uint64
	CPUOptions, TopologyOptions   map[string]string
	TopologyPolicy, TopologyScope string
	Pods                          []corev1.Pod
}

// runManagers reads a list of histories. For each pod that comes, it writes why it is rejected, or "CPUS@NODES" for each container.
func runManagers(ctx context.Context) error {
	var histories []history
	if err := json.NewDecoder(os.Stdin).Decode(&histories); err != nil {
		return err
	}
	answers := make([][]string, len(histories))
	for i := range histories {
		n, err := newNode(&histories[i])
		if err != nil {
			return fmt.Errorf("history %d: %w", i, err)
		}
		seen := map[string]bool{}
		for _, pod := range histories[i].Pods {
			if seen[pod.Name] {
				n.remove(&pod)
			} else {
				answers[i] = append(answers[i], n.admit(ctx, &pod))
			}
			seen[pod.Name] = true
		}
	}
	return json.NewEncoder(os.Stdout).Encode(answers)
}

// node has upstream's policies, with their state in memory.
type node struct {
	topology topologymanager.Manager
	cpu      provider[cpustate.State]
	memory   provider[memorystate.State]
}

var logger = klog.Background()

func newNode(h *history) (n *node, err error) {
	n = &node{}
	n.cpu.state, n.memory.state = cpustate.NewMemoryState(logger), memorystate.NewMemoryState(logger)
	if n.topology, err = topologymanager.NewManager(logger, h.Machine.Topology, h.TopologyPolicy, h.TopologyScope, h.TopologyOptions); err != nil {
		return nil, err
	}
	if h.StaticCPU {
		cpus, err := topology.Discover(logger, &h.Machine)
		if err != nil {
			return nil, err
		}
		p, err := cpumanager.NewStaticPolicy(logger, cpus, h.ReservedCPUs, cpuset.New(), n.topology, h.CPUOptions)
		if err != nil {
			return nil, err
		}
		n.cpu.policy = p
		n.cpu.remove = func(pod, name string) { _ = p.RemoveContainer(logger, n.cpu.state, pod, name) }
		n.cpu.allocate = func(_ context.Context, pod *corev1.Pod, c *corev1.Container) error {
			return p.Allocate(logger, n.cpu.state, pod, c, lifecycle.AddOperation)
		}
		if err := n.cpu.start(n.topology); err != nil {
			return nil, err
		}
	}
	if !h.StaticMemory {
		return n, nil
	}
	p, err := memorymanager.NewPolicyStatic(logger, &h.Machine, h.ReservedMemory, n.topology)
	if err != nil {
		return nil, err
	}
	n.memory.policy = p
	n.memory.remove = func(pod, name string) { p.RemoveContainer(logger, n.memory.state, pod, name) }
	n.memory.allocate = func(ctx context.Context, pod *corev1.Pod, c *corev1.Container) error {
		return p.Allocate(ctx, n.memory.state, pod, c, lifecycle.AddOperation)
	}
	return n, n.memory.start(n.topology)
}

func (n *node) admit(ctx context.Context, pod *corev1.Pod) (out string) {
	if result := n.topology.Admit(ctx, &lifecycle.PodAdmitAttributes{Pod: pod, Operation: lifecycle.AddOperation}); !result.Admit {
		n.remove(pod)
		return result.Reason + ": " + result.Message
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		cpus, _ := n.cpu.state.GetCPUSet(string(pod.UID), c.Name)
		var nodes []int
		for _, b := range n.memory.state.GetMemoryBlocks(string(pod.UID), c.Name) {
			nodes = b.NUMAAffinity
		}
		out += fmt.Sprintf(" %s@%s", cpus, cpuset.New(nodes...))
	}
	return out[1:]
}

func (n *node) remove(pod *corev1.Pod) {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, remove := range []func(pod, name string){n.cpu.remove, n.memory.remove} {
			if remove != nil {
				remove(string(pod.UID), c.Name)
			}
		}
	}
}

type hints = map[string][]topologymanager.TopologyHint

// provider makes a policy a topologymanager.HintProvider.
type provider[S any] struct {
	state  S
	policy interface {
		Start(klog.Logger, S) error
		GetTopologyHints(klog.Logger, S, *corev1.Pod, *corev1.Container, lifecycle.Operation) hints
		GetPodTopologyHints(klog.Logger, S, *corev1.Pod, lifecycle.Operation) hints
	}
	allocate func(context.Context, *corev1.Pod, *corev1.Container) error
	remove   func(pod, name string)
}

func (p *provider[S]) start(m topologymanager.Manager) error {
	m.AddHintProvider(logger, p)
	return p.policy.Start(logger, p.state)
}

func (p *provider[S]) GetTopologyHints(l klog.Logger, pod *corev1.Pod, c *corev1.Container, op lifecycle.Operation) hints {
	return p.policy.GetTopologyHints(l, p.state, pod, c, op)
}

func (p *provider[S]) GetPodTopologyHints(l klog.Logger, pod *corev1.Pod, op lifecycle.Operation) hints {
	return p.policy.GetPodTopologyHints(l, p.state, pod, op)
}

func (p *provider[S]) Allocate(ctx context.Context, pod *corev1.Pod, c *corev1.Container, _ lifecycle.Operation) error {
	return p.allocate(ctx, pod, c)
}

// AllocatePod is only called with a feature gate that is off.
func (p *provider[S]) AllocatePod(klog.Logger, *corev1.Pod, lifecycle.Operation) error { return nil }
