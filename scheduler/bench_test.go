package scheduler

import (
	"context"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

const benchPending = 10000

func benchNode(i int) *corev1.Node {
	name := fmt.Sprintf("node-%04d", i)
	n := &corev1.Node{Name: name, Labels: map[string]string{
		corev1.LabelHostname: name, corev1.LabelTopologyZone: fmt.Sprintf("zone-%d", i%3), corev1.LabelArchStable: "amd64",
	}}
	n.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("32"), corev1.ResourceMemory: resource.MustParse("128Gi"), corev1.ResourcePods: resource.MustParse("110"),
	}
	return n
}

// template turns a plain pod into one of a certain kind.
type template func(*corev1.Pod)

func benchPod(i int, change template) *corev1.Pod {
	name := fmt.Sprintf("pod-%07d", i)
	p := &corev1.Pod{Name: name, Namespace: "default", UID: types.UID(name), Generation: 1, Labels: map[string]string{"app": "web"}}
	p.Spec.SchedulerName = Name
	p.Spec.Containers = []corev1.Container{{Name: "c", Image: "example.com/app:1", Resources: corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
	}}}
	if change != nil {
		change(p)
	}
	return p
}

func ofApp(app string) template { return func(p *corev1.Pod) { p.Labels["app"] = app } }

func appSelector(app string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{"app": app}}
}

// withTerm returns a template for pods of an app that attract or repel each other. A weight of 0
// makes the term required.
func withTerm(app, key string, anti bool, weight int32, namespaces *metav1.LabelSelector) template {
	return func(p *corev1.Pod) {
		p.Labels["app"] = app
		var a corev1.PodAffinity
		if term := (corev1.PodAffinityTerm{TopologyKey: key, LabelSelector: appSelector(app), NamespaceSelector: namespaces}); weight == 0 {
			a.RequiredDuringSchedulingIgnoredDuringExecution = []corev1.PodAffinityTerm{term}
		} else {
			a.PreferredDuringSchedulingIgnoredDuringExecution = []corev1.WeightedPodAffinityTerm{{Weight: weight, PodAffinityTerm: term}}
		}
		if p.Spec.Affinity = (&corev1.Affinity{PodAffinity: &a}); anti {
			p.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: (*corev1.PodAntiAffinity)(&a)}
		}
	}
}

func withSpread(key string, maxSkew int32, action corev1.UnsatisfiableConstraintAction) template {
	return func(p *corev1.Pod) {
		p.Labels["app"] = "spread"
		p.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{TopologyKey: key, MaxSkew: maxSkew, WhenUnsatisfiable: action, LabelSelector: appSelector("spread")}}
	}
}

func inZone(zone string) template {
	return func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{corev1.LabelTopologyZone: zone} }
}

// unlike returns a template for pods of which no two in a row have the same requests, labels or
// terms.
func unlike() template {
	var n int64
	return func(p *corev1.Pod) {
		n++
		withTerm(fmt.Sprint("app-", n), corev1.LabelHostname, true, 0, nil)(p)
		p.Spec.Containers[0].Resources.Requests[corev1.ResourceCPU] = *resource.NewMilliQuantity(100+n%2, resource.DecimalSI)
	}
}

var (
	teamNamespaces = &metav1.LabelSelector{MatchLabels: map[string]string{"team": "a"}}

	zoneAffinity          = withTerm("blue", corev1.LabelTopologyZone, false, 0, nil)
	hostAntiAffinity      = withTerm("green", corev1.LabelHostname, true, 0, nil)
	preferredAffinity     = withTerm("red", corev1.LabelHostname, false, 1, nil)
	preferredAntiAffinity = withTerm("yellow", corev1.LabelHostname, true, 1, nil)
)

// newUnstarted returns a scheduler whose cache and queue the caller fills. Its cluster has a service
// for the app "served", and the namespaces "default" and "other", which teamNamespaces selects.
func newUnstarted(t testing.TB) *Scheduler {
	client := fake.NewClientset(
		&corev1.Service{Name: "served", Namespace: "default", Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "served"}}},
		&corev1.Namespace{Name: "default", Labels: teamNamespaces.MatchLabels},
		&corev1.Namespace{Name: "other", Labels: teamNamespaces.MatchLabels},
	)
	factory := informers.New(client, informers.Options{})
	s, err := New(Config{Client: client, Informers: factory})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(func() { cancel(); factory.Shutdown() })
	factory.Start(ctx)
	if err := factory.WaitForCacheSync(ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

// benchCase describes a cluster, and the pods that are scheduled in it.
type benchCase struct {
	name string
	// existing are the kinds of the pods that run already, on every fourth node each.
	existing []template
	measured template
	// perNode is the number of measured pods per node beyond which the oldest one is removed.
	perNode float64
}

// BenchmarkSchedule measures the scheduling of one pod while 10,000 other pods are pending, including
// the effects of its binding on the queue. It excludes the API. The cases but the last are named after
// those of upstream's test/integration/scheduler_perf.
func BenchmarkSchedule(b *testing.B) {
	for _, tc := range []benchCase{
		{"Basic", nil, nil, 2},
		{"NodeAffinity", nil, inZone("zone-1"), 2},
		{"PodAffinity", []template{zoneAffinity}, zoneAffinity, 2},
		{"PodAntiAffinity", []template{hostAntiAffinity}, hostAntiAffinity, 0.5},
		{"PodMatchingAntiAffinity", []template{hostAntiAffinity}, ofApp("green"), 2},
		{"PreferredPodAffinity", []template{preferredAffinity}, preferredAffinity, 2},
		{"PreferredPodAntiAffinity", []template{preferredAntiAffinity}, preferredAntiAffinity, 2},
		{"RequiredPodAntiAffinityWithNSSelector", nil, withTerm("green", corev1.LabelHostname, true, 0, teamNamespaces), 0.5},
		{"PreferredAffinityWithNSSelector", nil, withTerm("red", corev1.LabelHostname, false, 1, teamNamespaces), 2},
		{"MixedSchedulingBasePod", []template{zoneAffinity, hostAntiAffinity, preferredAffinity, preferredAntiAffinity}, nil, 2},
		{"TopologySpreading", []template{nil}, withSpread(corev1.LabelTopologyZone, 5, corev1.DoNotSchedule), 2},
		{"PreferredTopologySpreading", []template{nil}, withSpread(corev1.LabelTopologyZone, 5, corev1.ScheduleAnyway), 2},
		{"DefaultTopologySpreading", []template{nil}, ofApp("served"), 2},
		{"NoTwoAlike", nil, unlike(), 2},
	} {
		for _, nodes := range []int{1000, 5000} {
			b.Run(fmt.Sprintf("%s/%d", tc.name, nodes), func(b *testing.B) { tc.run(b, nodes) })
		}
	}
}

func (tc benchCase) run(b *testing.B, nodes int) {
	s, pods := newUnstarted(b), 0
	next := func(t template) *corev1.Pod { pods++; return benchPod(pods, t) }
	for i := range nodes {
		node := benchNode(i)
		s.nodeAdded(node)
		if i%4 < len(tc.existing) {
			pod := next(tc.existing[i%4])
			pod.Spec.NodeName = node.Name
			s.podSet(nil, pod)
		}
	}
	for range benchPending {
		s.podSet(nil, next(tc.measured))
	}
	var running []*corev1.Pod
	schedule := func() {
		s.podSet(nil, next(tc.measured))
		pod, err := s.queue.Pop(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		bound := *pod.Pod
		if bound.Spec.NodeName, err = s.schedulePod(b.Context(), framework.NewCycleState(), pod.PodInfo); err != nil {
			b.Fatal(err)
		}
		s.cache.AssumePod(pod.PodInfo, bound.Spec.NodeName)
		s.podSet(pod.Pod, &bound)
		running = append(running, &bound)
	}
	for float64(len(running)) < tc.perNode*float64(nodes) {
		schedule()
	}
	b.ReportAllocs()
	for b.Loop() {
		s.podGone(running[0])
		running = running[1:]
		schedule()
	}
}
