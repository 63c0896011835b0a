package container

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"sigs.k8s.io/yaml"

	"skiff/agent/kubelet/cgroup"
)

// limitedPods are specifications with all kinds of limits.
var limitedPods = []string{
	`{containers: [{name: a}]}`,
	`{containers: [{name: a, resources: {requests: {cpu: 1m, memory: 1Mi}}}]}`,
	`{containers: [{name: a, resources: {requests: {cpu: 250m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}]}`,
	`{containers: [{name: a, resources: {requests: {cpu: "2", memory: 1Gi}, limits: {cpu: "2", memory: 1Gi}}}]}`,
	`{containers: [{name: a, resources: {limits: {cpu: 5m}}}, {name: b}]}`,
	`{containers: [{name: a, resources: {requests: {memory: 2Gi}}}, {name: b, resources: {requests: {memory: 100Mi}, limits: {memory: 200Mi}}}]}`,
	`{containers: [{name: a, resources: {requests: {cpu: 100m, memory: 64Mi, hugepages-2Mi: 4Mi}, limits: {memory: 64Mi, hugepages-2Mi: 4Mi}}}, {name: b}]}`,
	`{initContainers: [{name: i, resources: {requests: {cpu: "1", memory: 500Mi}}}, {name: s, restartPolicy: Always, resources: {requests: {memory: 10Mi}}}],
	  containers: [{name: a, resources: {requests: {cpu: 100m, memory: 300Mi}}}, {name: b, resources: {requests: {memory: 200Mi}}}]}`,
	`{overhead: {cpu: 250m, memory: 120Mi}, containers: [{name: a, resources: {requests: {cpu: 250m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}]}`,
	`{resources: {requests: {cpu: "1", memory: 1Gi}, limits: {cpu: "2", memory: 2Gi}}, containers: [{name: a}, {name: b, resources: {requests: {memory: 100Mi}, limits: {memory: 200Mi}}}]}`,
	`{resources: {requests: {cpu: "1", memory: 1Gi, hugepages-2Mi: 8Mi}, limits: {cpu: "1", memory: 1Gi, hugepages-2Mi: 8Mi}}, containers: [{name: a}]}`,
	`{priority: 2000000000, containers: [{name: a, resources: {requests: {memory: 64Mi}}}]}`,
	`{priorityClassName: system-node-critical, priority: 2000001000, containers: [{name: a, resources: {requests: {memory: 64Mi}}}]}`,
}

// theirLimits are the limits of a pod according to upstream's kubelet.
type theirLimits struct {
	Pod struct {
		CPUShares, CPUQuota, CPUPeriod, Memory *int64
		HugePageLimit                          map[int64]int64
	}
	Containers []*runtimeapi.LinuxContainerResources
}

// TestLikeKubelet compares all limits of pods and containers with those that upstream's kubelet sets.
func TestLikeKubelet(t *testing.T) {
	program := os.Getenv("SKIFF_KUBELET")
	if program == "" {
		t.Skip("SKIFF_KUBELET is not set, run make oracle TEST=TestLikeKubelet")
	}
	pods := make([]corev1.Pod, len(limitedPods))
	for i, spec := range limitedPods {
		if err := yaml.UnmarshalStrict([]byte(spec), &pods[i].Spec); err != nil {
			t.Fatal(err)
		}
		pods[i].UID = types.UID(fmt.Sprint(i))
	}
	n := &Node{MemoryCapacity: 4 << 30, SwapCapacity: 2 << 30, EnforceCPULimits: true}
	for _, unified := range []bool{false, true} {
		for _, n.SwapBehavior = range []SwapBehavior{NoSwap, LimitedSwap} {
			theirs := askKubelet(t, program, n, unified, pods)
			for i := range pods {
				t.Run(fmt.Sprintf("unified=%v/%s/%d", unified, n.SwapBehavior, i), func(t *testing.T) {
					comparePod(t, &theirs[i], &pods[i])
					compareContainers(t, theirs[i].Containers, n, unified, &pods[i])
				})
			}
		}
	}
}

func askKubelet(t *testing.T, program string, n *Node, unified bool, pods []corev1.Pod) (theirs []theirLimits) {
	t.Helper()
	question, err := json.Marshal(map[string]any{"Unified": unified, "Memory": n.MemoryCapacity, "Swap": n.SwapCapacity, "SwapBehavior": n.SwapBehavior, "Pods": pods})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(question), os.Stderr
	answer, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(answer, &theirs); err != nil {
		t.Fatal(err)
	}
	return theirs
}

func comparePod(t *testing.T, theirs *theirLimits, pod *corev1.Pod) {
	t.Helper()
	ours := cgroup.PodResources(pod, QOS(pod))
	for _, c := range []struct {
		name   string
		theirs *int64
		ours   int64
	}{
		{"CPU shares", theirs.Pod.CPUShares, ours.CPUShares}, {"CPU quota", theirs.Pod.CPUQuota, ours.CPUQuota},
		{"CPU period", theirs.Pod.CPUPeriod, ours.CPUPeriod}, {"memory", theirs.Pod.Memory, ours.Memory},
	} {
		if c.theirs == nil {
			c.theirs = new(int64)
		}
		if *c.theirs != c.ours {
			t.Errorf("%s of the pod: %d, upstream %d", c.name, c.ours, *c.theirs)
		}
	}
	hugepages := map[string]int64{}
	for size, limit := range theirs.Pod.HugePageLimit {
		name, err := cgroup.HugepageName(fmt.Sprint(size))
		if err != nil {
			t.Fatal(err)
		}
		hugepages[name] = limit
	}
	if !maps.Equal(hugepages, ours.Hugepages) {
		t.Errorf("huge pages of the pod: %v, upstream %v", ours.Hugepages, hugepages)
	}
}

func compareContainers(t *testing.T, theirs []*runtimeapi.LinuxContainerResources, n *Node, unified bool, pod *corev1.Pod) {
	t.Helper()
	containers := append(append([]corev1.Container{}, pod.Spec.InitContainers...), pod.Spec.Containers...)
	for i := range containers {
		ours := n.resources(pod, &containers[i])
		n.limitMemory(pod, &containers[i], ours, unified, true)
		// These are the kernel's defaults, which upstream sets in case that a container had others.
		for _, file := range []string{"memory.min", "memory.low"} {
			if theirs[i].Unified[file] == "0" {
				delete(theirs[i].Unified, file)
			}
		}
		// Upstream's order is that of a directory in sysfs, which depends on the kernel.
		for _, r := range []*runtimeapi.LinuxContainerResources{theirs[i], ours} {
			slices.SortFunc(r.HugepageLimits, func(a, b *runtimeapi.HugepageLimit) int { return cmp.Compare(a.PageSize, b.PageSize) })
		}
		a, b := asJSON(t, theirs[i]), asJSON(t, ours)
		if a != b {
			t.Errorf("container %s:\n%s\nupstream:\n%s", containers[i].Name, b, a)
		}
	}
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
