package plugins_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
	"skiff/scheduler/plugins"
)

// find returns the scheduler's plugin with this name.
func find[P framework.Plugin](t *testing.T, name string) P {
	t.Helper()
	for _, w := range plugins.Default(nil, informers.New(fake.NewClientset(), informers.Options{}), nil, nil, nil) {
		if p, ok := w.Plugin.(P); ok && p.Name() == name {
			return p
		}
	}
	t.Fatalf("no plugin %s with this interface", name)
	panic("unreachable")
}

func amounts(cpu, memory string) corev1.ResourceList {
	out := corev1.ResourceList{}
	if cpu != "" {
		out[corev1.ResourceCPU] = resource.MustParse(cpu)
	}
	if memory != "" {
		out[corev1.ResourceMemory] = resource.MustParse(memory)
	}
	return out
}

func pod(name, cpu, memory string, change ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{Name: name, Namespace: "default"}
	p.Spec.Containers = []corev1.Container{{Name: "c", Image: "example.com/app", Resources: corev1.ResourceRequirements{Requests: amounts(cpu, memory)}}}
	for _, f := range change {
		f(p)
	}
	return p
}

func node(name string, change ...func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{Name: name, Labels: map[string]string{"disk": "ssd"}}
	n.Status.Allocatable = amounts("2", "1Gi")
	n.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("10")
	for _, f := range change {
		f(n)
	}
	return n
}

func info(n *corev1.Node, pods ...*corev1.Pod) *framework.NodeInfo {
	i := &framework.NodeInfo{}
	i.SetNode(n)
	for _, p := range pods {
		i.AddPod(framework.NewPodInfo(p))
	}
	return i
}

// TestScores checks the scores of single nodes against upstream's values.
func TestScores(t *testing.T) {
	for name, tc := range map[string]struct {
		plugin string
		node   *framework.NodeInfo
		pod    *corev1.Pod
		want   int64
	}{
		"half of each is left":                {"NodeResourcesFit", info(node("a")), pod("p", "1", "512Mi"), 50},
		"existing pods count":                 {"NodeResourcesFit", info(node("a"), pod("q", "1", "256Mi")), pod("p", "500m", "256Mi"), 37},
		"pod without requests":                {"NodeResourcesFit", info(node("a")), pod("p", "", ""), 87},
		"more than allocatable":               {"NodeResourcesFit", info(node("a")), pod("p", "4", "4Gi"), 0},
		"balance unchanged":                   {"NodeResourcesBalancedAllocation", info(node("a")), pod("p", "1", "512Mi"), 75},
		"balance gets worse":                  {"NodeResourcesBalancedAllocation", info(node("a")), pod("p", "1", ""), 62},
		"balance gets better":                 {"NodeResourcesBalancedAllocation", info(node("a"), pod("q", "1", "")), pod("p", "", "512Mi"), 87},
		"preferences are summed up":           {"NodeAffinity", info(node("a")), pod("p", "", "", preferring(30, "disk", "ssd"), preferring(7, "disk", "ssd"), preferring(50, "disk", "hdd")), 37},
		"PreferNoSchedule taints are counted": {"TaintToleration", info(node("a", tainted(corev1.TaintEffectPreferNoSchedule), tainted(corev1.TaintEffectNoSchedule))), pod("p", "", ""), 1},
		"a large image":                       {"ImageLocality", info(node("a", with("example.com/app:latest", 500<<20))), pod("p", "", ""), 48},
		"a small image does not count":        {"ImageLocality", info(node("a", with("example.com/app:latest", 20<<20))), pod("p", "", ""), 0},
		"another image":                       {"ImageLocality", info(node("a", with("example.com/other:latest", 500<<20))), pod("p", "", ""), 0},
	} {
		t.Run(name, func(t *testing.T) {
			p, state := find[framework.ScorePlugin](t, tc.plugin), framework.NewCycleState()
			podInfo, snapshot := framework.NewPodInfo(tc.pod), &framework.Snapshot{Nodes: []*framework.NodeInfo{tc.node}, ImageNodes: map[string]int{}}
			for image := range tc.node.Images {
				snapshot.ImageNodes[image]++
			}
			if pre, ok := p.(framework.PreScorePlugin); ok {
				if s := pre.PreScore(t.Context(), state, podInfo, snapshot, snapshot.Nodes); !s.IsSuccess() {
					t.Fatal(s)
				}
			}
			got, s := p.Score(t.Context(), state, podInfo, tc.node)
			if !s.IsSuccess() || got != tc.want {
				t.Errorf("got %d, %v, want %d", got, s, tc.want)
			}
		})
	}
}

// TestHints checks that only relevant events trigger a retry of a pod.
func TestHints(t *testing.T) {
	bigger := func(n *corev1.Node) {
		n.Status.Allocatable = amounts("8", "8Gi")
		n.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("10")
	}
	for name, tc := range map[string]struct {
		plugin string
		pod    *corev1.Pod
		event  framework.ClusterEvent
		want   bool
	}{
		"room on a larger node":                {"NodeResourcesFit", pod("p", "4", ""), framework.ClusterEvent{Action: framework.NodeAdded, New: node("a", bigger)}, true},
		"a node that is too small":             {"NodeResourcesFit", pod("p", "4", ""), framework.ClusterEvent{Action: framework.NodeAdded, New: node("a")}, false},
		"pod deleted":                          {"NodeResourcesFit", pod("p", "1", ""), framework.ClusterEvent{Action: framework.PodDeleted, Old: pod("q", "1", "")}, true},
		"labels do not affect resources":       {"NodeResourcesFit", pod("p", "1", ""), framework.ClusterEvent{Action: framework.NodeLabelsChanged, New: node("a")}, false},
		"matching label":                       {"NodeAffinity", pod("p", "", "", selecting("disk", "ssd")), framework.ClusterEvent{Action: framework.NodeLabelsChanged, New: node("a")}, true},
		"other label":                          {"NodeAffinity", pod("p", "", "", selecting("disk", "hdd")), framework.ClusterEvent{Action: framework.NodeLabelsChanged, New: node("a")}, false},
		"pods do not affect the node selector": {"NodeAffinity", pod("p", "", "", selecting("disk", "hdd")), framework.ClusterEvent{Action: framework.PodDeleted, Old: pod("q", "", "")}, false},
		"taint removed":                        {"TaintToleration", pod("p", "", ""), framework.ClusterEvent{Action: framework.NodeTaintsChanged, New: node("a")}, true},
		"taint remains":                        {"TaintToleration", pod("p", "", ""), framework.ClusterEvent{Action: framework.NodeTaintsChanged, New: node("a", tainted(corev1.TaintEffectNoSchedule))}, false},
		"node uncordoned":                      {"NodeUnschedulable", pod("p", "", ""), framework.ClusterEvent{Action: framework.NodeUnschedulableChanged, New: node("a")}, true},
		"toleration added":                     {"NodeUnschedulable", pod("p", "", "", tolerating), framework.ClusterEvent{Action: framework.PodUpdated}, true},
		"toleration still missing":             {"NodeUnschedulable", pod("p", "", ""), framework.ClusterEvent{Action: framework.PodUpdated}, false},
		"pod with the port deleted":            {"NodePorts", pod("p", "", "", hostPort(80)), framework.ClusterEvent{Action: framework.PodDeleted, Old: pod("q", "", "", hostPort(80))}, true},
		"pod with another port deleted":        {"NodePorts", pod("p", "", "", hostPort(80)), framework.ClusterEvent{Action: framework.PodDeleted, Old: pod("q", "", "", hostPort(81))}, false},
		"new node":                             {"NodeName", pod("p", "", ""), framework.ClusterEvent{Action: framework.NodeAdded, New: node("a")}, true},
		"taints do not affect the node name":   {"NodeName", pod("p", "", ""), framework.ClusterEvent{Action: framework.NodeTaintsChanged, New: node("a")}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := find[framework.QueueingHintPlugin](t, tc.plugin).IsSchedulableAfter(framework.NewPodInfo(tc.pod), tc.event); got != tc.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestQueueOrder(t *testing.T) {
	sort := find[framework.QueueSortPlugin](t, "PrioritySort")
	queued := func(priority int32) *framework.QueuedPodInfo {
		return &framework.QueuedPodInfo{PodInfo: framework.NewPodInfo(pod("p", "", "", func(p *corev1.Pod) { p.Spec.Priority = &priority }))}
	}
	low, high := queued(0), queued(1000)
	low.Since = low.Since.AddDate(-1, 0, 0) // older, but priority takes precedence
	if sort.Less(low, high) || !sort.Less(high, low) {
		t.Error("the pod of higher priority is not first")
	}
	younger := queued(0)
	if !sort.Less(low, younger) || sort.Less(younger, low) {
		t.Error("with equal priority, the pod that has waited longer is not first")
	}
}

func preferring(weight int32, key, value string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		if p.Spec.Affinity == nil {
			p.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{}}
		}
		a := p.Spec.Affinity.NodeAffinity
		a.PreferredDuringSchedulingIgnoredDuringExecution = append(a.PreferredDuringSchedulingIgnoredDuringExecution, corev1.PreferredSchedulingTerm{
			Weight: weight, Preference: corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{
				Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{value},
			}}},
		})
	}
}

func selecting(key, value string) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{key: value} }
}

func hostPort(n int32) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: n}} }
}

func tolerating(p *corev1.Pod) {
	p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
}

func tainted(effect corev1.TaintEffect) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: "t", Effect: effect}) }
}

func with(image string, size int64) func(*corev1.Node) {
	return func(n *corev1.Node) {
		n.Status.Images = append(n.Status.Images, corev1.ContainerImage{Names: []string{image}, SizeBytes: size})
	}
}
