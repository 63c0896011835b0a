package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/scheduler/framework"
	"skiff/scheduler/plugins"
)

// podTraits contains a change for everything about a pod that plugins reuse results by.
var podTraits = []template{
	zoneAffinity, hostAntiAffinity, preferredAffinity, preferredAntiAffinity,
	withTerm("green", corev1.LabelTopologyZone, true, 0, teamNamespaces), withTerm("red", corev1.LabelTopologyZone, false, 7, teamNamespaces),
	withSpread(corev1.LabelTopologyZone, 1, corev1.DoNotSchedule), withSpread(corev1.LabelHostname, 2, corev1.DoNotSchedule),
	withSpread(corev1.LabelTopologyZone, 1, corev1.ScheduleAnyway), withSpread(corev1.LabelHostname, 1, corev1.ScheduleAnyway),
	ofApp("served"), ofApp("green"), ofApp("red"), inZone("zone-0"), inZone("zone-1"),
	func(p *corev1.Pod) { p.Namespace = "other" },
	func(p *corev1.Pod) { p.Spec.Containers[0].Image = "example.com/large:1" },
	func(p *corev1.Pod) { p.Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80}} },
	func(p *corev1.Pod) { p.Spec.Containers[0].Resources.Requests = nil },
	func(p *corev1.Pod) {
		p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("12")}
	},
	func(p *corev1.Pod) {
		p.Spec.Tolerations = []corev1.Toleration{{Key: "hard", Operator: corev1.TolerationOpExists}}
	},
	func(p *corev1.Pod) { p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}} },
	func(p *corev1.Pod) {
		for i := range p.Spec.TopologySpreadConstraints {
			p.Spec.TopologySpreadConstraints[i].NodeTaintsPolicy = new(corev1.NodeInclusionPolicyHonor)
		}
	},
	func(p *corev1.Pod) {
		term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelTopologyZone, Operator: corev1.NodeSelectorOpNotIn, Values: []string{"zone-2"}}}}
		if p.Spec.Affinity == nil {
			p.Spec.Affinity = &corev1.Affinity{}
		}
		p.Spec.Affinity.NodeAffinity = &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}}
	},
}

var nodeTraits = []func(*corev1.Node){
	func(*corev1.Node) {},
	func(n *corev1.Node) { n.Spec.Unschedulable = true },
	func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "hard", Effect: corev1.TaintEffectNoSchedule}}
	},
	func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "soft", Effect: corev1.TaintEffectPreferNoSchedule}}
	},
	func(n *corev1.Node) { n.Labels[corev1.LabelTopologyZone] = "zone-3" },
	func(n *corev1.Node) { delete(n.Labels, corev1.LabelTopologyZone) },
	func(n *corev1.Node) {
		n.Status.Images = []corev1.ContainerImage{{Names: []string{"example.com/large:1"}, SizeBytes: 900 << 20}}
	},
}

// TestReuseChangesNoDecision schedules runs of similar pods in a cluster that changes at random, and
// compares each decision with that of plugins that have never seen a pod.
func TestReuseChangesNoDecision(t *testing.T) {
	const nodes, podNames = 8, 30
	random, s := rand.New(rand.NewPCG(1, 2)), newUnstarted(t)
	traits := make([]template, 3)
	for step := range 3000 {
		if random.IntN(2) == 0 {
			traits[random.IntN(len(traits))] = podTraits[random.IntN(len(podTraits))]
		}
		pod := benchPod(random.IntN(podNames), nil)
		for _, change := range traits {
			if change != nil {
				change(pod)
			}
		}
		fresh, err := framework.New(plugins.Default(s.client, s.informers, nil, nil, nil))
		if err != nil {
			t.Fatal(err)
		}
		info, snapshot := framework.NewPodInfo(pod), s.cache.Snapshot()
		if got, want := decide(t, s.framework, info, snapshot, step), decide(t, fresh, info, snapshot, 0); !maps.Equal(got, want) {
			t.Fatalf("step %d: got\n%v\nwant\n%v", step, got, want)
		}
		s.cache.Release()

		switch node := benchNode(random.IntN(nodes)); random.IntN(10) {
		case 0, 1:
			nodeTraits[random.IntN(len(nodeTraits))](node)
			s.cache.SetNode(node)
		case 2:
			if step%4 == 0 {
				s.cache.RemoveNode(node.Name)
			}
		case 3:
			s.cache.RemovePod(pod)
		case 4:
			pod = pod.DeepCopy()
			pod.Spec.NodeName, pod.DeletionTimestamp = node.Name, &metav1.Time{}
			s.cache.SetPod(pod)
		default:
			s.cache.AssumePod(info, node.Name)
		}
	}
}

// decide returns each node's score, or the reasons why the pod does not fit there.
func decide(t *testing.T, f *framework.Framework, pod *framework.PodInfo, snapshot *framework.Snapshot, start int) map[string]string {
	t.Helper()
	state, said := framework.NewCycleState(), map[string]string{}
	if _, status := f.PreFilter(t.Context(), state, pod, snapshot); !status.IsSuccess() {
		t.Fatal(status.AsError())
	}
	result, status := f.FindFeasible(t.Context(), state, pod, snapshot, framework.Search{Nodes: snapshot.Nodes, Start: start, Enough: len(snapshot.Nodes)})
	if !status.IsSuccess() {
		t.Fatal(status.AsError())
	}
	for name, status := range result.Failed {
		said[name] = fmt.Sprint(status.Plugin, status.Reasons)
	}
	scores, status := f.Score(t.Context(), state, pod, snapshot, result.Feasible)
	if !status.IsSuccess() {
		t.Fatal(status.AsError())
	}
	for i, node := range result.Feasible {
		said[node.Node.Name] = fmt.Sprint(scores[i])
	}
	return said
}
