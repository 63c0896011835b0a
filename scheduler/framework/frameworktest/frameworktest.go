// Package frameworktest runs a single plugin against a test cluster.
package frameworktest

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/scheduler/framework"
)

// Labels parses "key=value,key=value".
func Labels(text string) map[string]string {
	set := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			set[key] = value
		}
	}
	return set
}

// Selector returns a selector for the labels that Labels parses. An empty text selects everything.
func Selector(text string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: Labels(text)}
}

// Node returns a node with the given labels and its hostname label.
func Node(name, labels string, change ...func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{Name: name, Labels: Labels(labels)}
	n.Labels[corev1.LabelHostname] = name
	for _, f := range change {
		f(n)
	}
	return n
}

// Pod returns a pod in the namespace default, assigned to node unless that is empty.
func Pod(name, node, labels string, change ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{
		Name: name, Namespace: "default", UID: types.UID(name), Labels: Labels(labels),
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "c", Image: "example.com/app:1"}}},
	}
	for _, f := range change {
		f(p)
	}
	return p
}

// Snapshot returns a snapshot of nodes, which must be sorted by name, and the pods on them.
func Snapshot(nodes []*corev1.Node, pods ...*corev1.Pod) *framework.Snapshot {
	var infos []*framework.NodeInfo
	for _, n := range nodes {
		info := &framework.NodeInfo{}
		info.SetNode(n)
		for _, p := range pods {
			if p.Spec.NodeName == n.Name {
				info.AddPod(framework.NewPodInfo(p))
			}
		}
		infos = append(infos, info)
	}
	return framework.NewSnapshot(infos, map[string]int{})
}

// Filtering is a plugin that filters.
type Filtering interface {
	framework.PreFilterPlugin
	framework.FilterPlugin
}

// Filter returns the plugin's reasons for rejecting each node, "" for a feasible node. It returns
// nil if PreFilter skips the plugin.
func Filter(t testing.TB, p Filtering, pod *corev1.Pod, snapshot *framework.Snapshot) map[string]string {
	t.Helper()
	state, info := framework.NewCycleState(), framework.NewPodInfo(pod)
	_, status := p.PreFilter(t.Context(), state, info, snapshot)
	if status.IsSkip() {
		return nil
	}
	if !status.IsSuccess() {
		t.Fatalf("PreFilter: %v", status.AsError())
	}
	said := map[string]string{}
	for _, node := range snapshot.Nodes {
		said[node.Node.Name] = ""
		if s := p.Filter(t.Context(), state, info, node); !s.IsSuccess() {
			said[node.Node.Name] = strings.Join(s.Reasons, ", ")
		}
	}
	if e, ok := p.(framework.PreFilterExtensions); ok {
		checkUpdates(t, e, p, state, info, snapshot)
	}
	return said
}

// checkUpdates removes each pod in turn, and checks that UpdatePod leads to the same decisions as a
// new PreFilter.
func checkUpdates(t testing.TB, e framework.PreFilterExtensions, p framework.FilterPlugin, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) {
	t.Helper()
	state = state.Clone() // the original is valid only until the next PreFilter
	for _, node := range snapshot.Nodes {
		for _, other := range node.Pods {
			emptier := node.Clone()
			emptier.RemovePod(other.Pod)
			without := snapshot.With([]*framework.NodeInfo{emptier}, snapshot.ImageNodes)
			updated, fresh := state.Clone(), framework.NewCycleState()
			e.UpdatePod(updated, pod, other, node.Node, -1)
			_, status := e.PreFilter(t.Context(), fresh, pod, without)
			for _, n := range without.Nodes {
				got, want := p.Filter(t.Context(), updated, pod, n), (*framework.Status)(nil)
				if !status.IsSkip() {
					want = p.Filter(t.Context(), fresh, pod, n)
				}
				if got.IsSuccess() != want.IsSuccess() {
					t.Errorf("node %s without pod %s: got %v after UpdatePod, want %v", n.Node.Name, other.Pod.Name, got, want)
				}
			}
		}
	}
}

// Scoring is a plugin that scores relative to other nodes.
type Scoring interface {
	framework.PreScorePlugin
	framework.NormalizeScorePlugin
}

// Scores returns the normalized scores of the named nodes, or of all nodes if no names are given.
// It returns nil if PreScore skips the plugin.
func Scores(t testing.TB, p Scoring, pod *corev1.Pod, snapshot *framework.Snapshot, names ...string) map[string]int64 {
	t.Helper()
	state, info := framework.NewCycleState(), framework.NewPodInfo(pod)
	var nodes []*framework.NodeInfo
	for _, n := range snapshot.Nodes {
		if len(names) == 0 || slices.Contains(names, n.Node.Name) {
			nodes = append(nodes, n)
		}
	}
	status := p.PreScore(t.Context(), state, info, snapshot, nodes)
	if status.IsSkip() {
		return nil
	}
	scores := make([]int64, len(nodes))
	for i, n := range nodes {
		if !status.IsSuccess() {
			t.Fatalf("scoring: %v", status.AsError())
		}
		scores[i], status = p.Score(t.Context(), state, info, n)
	}
	if s := p.NormalizeScore(t.Context(), state, info, scores); !status.IsSuccess() || !s.IsSuccess() {
		t.Fatalf("scoring: %v, %v", status.AsError(), s.AsError())
	}
	byName := map[string]int64{}
	for i, n := range nodes {
		byName[n.Node.Name] = scores[i]
	}
	return byName
}
