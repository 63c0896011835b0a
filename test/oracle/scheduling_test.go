package oracle

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/informers"
	"skiff/scheduler/cache"
	"skiff/scheduler/framework"
	"skiff/scheduler/plugins"
)

// placement is the result of the plugins for one pod.
type placement struct {
	// Rejected has the reasons for each node that the pod does not fit on. They are under "" if no
	// node was checked.
	Rejected map[string][]string
	// Scores has the scores of the nodes that the pod fits on.
	Scores map[string]int64
}

// TestScheduling compares which nodes pods fit on, the reasons why they do not fit on others, and
// the scores.
func TestScheduling(t *testing.T) {
	upstream := newUpstream(t)
	features := readFeatures(t)
	intended := readIntentions(t, "scheduling")
	r := rand.New(rand.NewPCG(1, 1))
	for range rounds(t) {
		s := features.cluster(t, r)
		theirs, ours := askUpstream(t, upstream, s), ask(t, s)
		for i, pod := range s.Pods {
			what := differs(theirs[i], ours[i])
			if what == "" || intended.cover(what) {
				continue
			}
			s.Pods = []corev1.Pod{pod}
			reportScheduling(t, upstream, s, what)
			return // others probably have the same cause
		}
	}
	if rounds(t) >= long {
		intended.checkUsed(t)
	}
}

// differs returns a description of how two placements differ. The order of reasons is irrelevant.
func differs(upstream, skiff placement) string {
	for _, reasons := range upstream.Rejected {
		slices.Sort(reasons)
	}
	for _, reasons := range skiff.Rejected {
		slices.Sort(reasons)
	}
	switch {
	case !reflect.DeepEqual(union(upstream.Rejected, nil), union(skiff.Rejected, nil)):
		return "feasible nodes"
	case !reflect.DeepEqual(upstream.Rejected, skiff.Rejected):
		return "reasons"
	case !reflect.DeepEqual(upstream.Scores, skiff.Scores):
		return "scores"
	}
	return ""
}

// reportScheduling reports the smallest cluster in which the placement of one pod differs.
func reportScheduling(t *testing.T, upstream http.RoundTripper, s scheduling, what string) {
	t.Helper()
	var theirs, ours []placement
	doc := fields(t, s)
	shrink(doc, func() bool {
		var smaller scheduling
		text, err := json.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		if json.Unmarshal(text, &smaller) != nil || !sound(smaller) {
			return false
		}
		a, b := askUpstream(t, upstream, smaller), ask(t, smaller)
		if differs(a[0], b[0]) != what {
			return false
		}
		theirs, ours = a, b
		return true
	})
	text, err := yaml.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	t.Errorf("%s differ\n%s\nupstream: %s\nskiff:    %s", what, text, show(theirs[0]), show(ours[0]))
}

// sound reports whether a cluster is valid: it has a pod to schedule, all objects have names, and
// each pod has a container.
func sound(s scheduling) bool {
	for _, n := range s.Nodes {
		if n.Name == "" {
			return false
		}
	}
	for _, p := range append(s.Bound, s.Pods...) {
		if p.Name == "" || p.UID == "" || p.Namespace == "" || len(p.Spec.Containers) == 0 || p.Spec.Containers[0].Image == "" {
			return false
		}
	}
	return len(s.Pods) == 1
}

func askUpstream(t *testing.T, upstream http.RoundTripper, s scheduling) (placements []placement) {
	t.Helper()
	b, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://oracle/schedule", bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := upstream.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		var text bytes.Buffer
		_, _ = text.ReadFrom(resp.Body)
		t.Fatalf("upstream: %s", text.String())
	}
	if err := json.NewDecoder(resp.Body).Decode(&placements); err != nil {
		t.Fatal(err)
	}
	return placements
}

// ask schedules the pods with Skiff's plugins.
func ask(t *testing.T, s scheduling) (placements []placement) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var objects []runtime.Object
	for i := range s.Namespaces {
		objects = append(objects, &s.Namespaces[i])
	}
	for i := range s.Services {
		objects = append(objects, &s.Services[i])
	}
	client := fake.NewClientset(objects...)
	factory := informers.New(client, informers.Options{})
	f, err := framework.New(plugins.Default(client, factory, nil, nil, nil))
	if err != nil {
		t.Fatal(err)
	}
	factory.Start(ctx)
	factory.WaitForCacheSync(ctx)
	known := cache.New()
	for i := range s.Nodes {
		known.SetNode(&s.Nodes[i])
	}
	for i := range s.Bound {
		known.SetPod(&s.Bound[i])
	}
	for i := range s.Pods {
		p, err := place(ctx, f, framework.NewPodInfo(&s.Pods[i]), known.Snapshot())
		if err != nil {
			t.Fatalf("%s: %v", s.Pods[i].Name, err)
		}
		placements = append(placements, p)
	}
	return placements
}

// place runs a scheduling cycle up to the selection of a node.
func place(ctx context.Context, f *framework.Framework, pod *framework.PodInfo, snapshot *framework.Snapshot) (placement, error) {
	p := placement{Rejected: map[string][]string{}, Scores: map[string]int64{}}
	state := framework.NewCycleState()
	only, status := f.PreFilter(ctx, state, pod, snapshot)
	if status.IsRejected() {
		p.Rejected[""] = status.Reasons
		return p, nil
	}
	if !status.IsSuccess() {
		return p, status.AsError()
	}
	var feasible []*framework.NodeInfo
	for _, node := range snapshot.Nodes {
		name := node.Node.Name
		if only != nil && !only[name] {
			p.Rejected[name] = nil
			continue
		}
		switch status := f.Filter(ctx, state, pod, node); {
		case status.IsSuccess():
			feasible = append(feasible, node)
		case status.IsRejected():
			p.Rejected[name] = status.Reasons
		default:
			return p, status.AsError()
		}
	}
	scores, status := f.Score(ctx, state, pod, snapshot, feasible)
	if !status.IsSuccess() {
		return p, fmt.Errorf("score: %w", status.AsError())
	}
	for i, node := range feasible {
		p.Scores[node.Node.Name] = scores[i]
	}
	return p, nil
}
