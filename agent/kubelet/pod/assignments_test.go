package pod

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/resourcemanager"
	"skiff/agent/kubelet/topology"
)

// staticCPUs is the ResourceManager of a node without devices.
type staticCPUs struct{ *resourcemanager.Manager }

func (s staticCPUs) Allocate(ctx context.Context, pod *corev1.Pod) error {
	return s.Manager.Allocate(ctx, pod, s)
}

func (staticCPUs) Hints(*corev1.Pod, *corev1.Container, topology.Mask) ([][]topology.Hint, error) {
	return nil, nil
}

func (staticCPUs) AllocateContainer(context.Context, *corev1.Pod, *corev1.Container, topology.Mask) error {
	return nil
}

// withPolicy turns on the static policy for three CPUs if some of them are reserved.
func (w *world) withPolicy(cfg Config) Config {
	if w.reservedCPUs == "" {
		return cfg
	}
	reserved, err := cpuset.Parse(w.reservedCPUs)
	if err != nil {
		w.t.Fatal(err)
	}
	m, err := resourcemanager.New(resourcemanager.Config{
		CPU:        cpumanager.Options{Static: true, Reserved: reserved},
		Machine:    &topology.Machine{CPUs: []topology.CPU{{}, {ID: 1, Core: 1}, {ID: 2, Core: 2}}},
		RecordFile: filepath.Join(w.dir, "assignments.json"), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	cfg.ResourceManager, cfg.Node.Cpuset = staticCPUs{m}, m.Cpuset
	return cfg
}

// cpusets shows the CPUs and the quotas that a pod's running containers have in the runtime.
func (w *world) cpusets(name string) string {
	found, _ := w.m.Find("default", name)
	state, err := runtimeState{}.refresh(context.Background(), w.m, string(found.Pod.UID))
	if err != nil {
		w.t.Fatal(err)
	}
	var out []string
	for _, c := range state.alive() {
		out = append(out, fmt.Sprintf("%s: cpus=%s quota=%d", c.Metadata.Name, c.Resources.Linux.CpusetCpus, c.Resources.Linux.CpuQuota))
	}
	return lines(out)
}
