package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/topology"
	"skiff/agent/kubelet/topology/topologytest"
)

// Machines of the tests.
var (
	// laptop has the cores 0+4, 1+5, 2+6 and 3+7.
	laptop = topologytest.Shape{Sockets: 1, Nodes: 1, Caches: 1, Cores: 4, Threads: 2}
	// twoSockets has the CPUs 0-3,8-11 on node 0, and 4-7,12-15 on node 1.
	twoSockets = topologytest.Shape{Sockets: 2, Nodes: 2, Caches: 2, Cores: 8, Threads: 2}
	// chiplets has a cache for each four cores, and no SMT.
	chiplets = topologytest.Shape{Sockets: 1, Nodes: 1, Caches: 4, Cores: 16, Threads: 1}
	// fourNodes has two nodes of 6 CPUs in each socket.
	fourNodes = topologytest.Shape{Sockets: 2, Nodes: 4, Caches: 4, Cores: 12, Threads: 2}
)

// reservedMemory is reserved on the first node, which leaves 7 GiB there, and 8 GiB on the others.
const reservedMemory = 1 << 30

// config reserves one CPU.
func config(t *testing.T, m *topology.Machine, o Options) Config {
	return Config{
		Options: o, Machine: m, RecordFile: filepath.Join(t.TempDir(), "assignments.json"), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Reserved: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: *resource.NewQuantity(reservedMemory, resource.BinarySI)},
	}
}

func start(t *testing.T, cfg Config) *Manager {
	t.Helper()
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// newPod returns a guaranteed pod for "NAME CONTAINER...". A container is "CPU/MEMORY" or "CPU/MEMORY/HUGEPAGES", after "init:" or
// "sidecar:" if it is one. The containers are named 0, 1 and so on.
func newPod(text string) *corev1.Pod {
	words := strings.Fields(text)
	pod := &corev1.Pod{Name: words[0], UID: types.UID(words[0])}
	for i, word := range words[1:] {
		kind, amounts, isInit := strings.Cut(word, ":")
		if !isInit {
			amounts = kind
		}
		list := corev1.ResourceList{}
		for i, amount := range strings.Split(amounts, "/") {
			list[[]corev1.ResourceName{"cpu", "memory", "hugepages-2Mi"}[i]] = resource.MustParse(amount)
		}
		c := corev1.Container{Name: fmt.Sprint(i), Resources: corev1.ResourceRequirements{Requests: list, Limits: list}}
		if kind == "sidecar" {
			c.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
		}
		if isInit {
			pod.Spec.InitContainers = append(pod.Spec.InitContainers, c)
		} else {
			pod.Spec.Containers = append(pod.Spec.Containers, c)
		}
	}
	return pod
}

// admit returns why a pod is rejected, or "CPUS@NODES" for each container, with its own CPUs and its memory nodes.
func admit(m *Manager, pod *corev1.Pod, devices Devices) string {
	err := m.Allocate(context.Background(), pod, devices)
	if refused := (*topology.AdmissionError)(nil); errors.As(err, &refused) {
		return refused.Reason + ": " + refused.Message
	} else if err != nil {
		return err.Error()
	}
	var out []string
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		set := m.Cpuset(pod.UID, c.Name)
		if !set.Exclusive {
			set.CPUs = ""
		}
		out = append(out, set.CPUs+"@"+set.Mems)
	}
	return strings.Join(out, " ")
}

// fakeDevices has the same hints for all containers.
type fakeDevices struct {
	hints [][]topology.Hint
	// allocate, if not nil, is called for each container.
	allocate func(nodes topology.Mask) error
}

func (d fakeDevices) Hints(*corev1.Pod, *corev1.Container, topology.Mask) ([][]topology.Hint, error) {
	return slices.Clone(d.hints), nil
}

func (d fakeDevices) AllocateContainer(_ context.Context, _ *corev1.Pod, _ *corev1.Container, nodes topology.Mask) error {
	if d.allocate == nil {
		return nil
	}
	return d.allocate(nodes)
}
