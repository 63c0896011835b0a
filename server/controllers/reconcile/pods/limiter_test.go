package pods_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	clocktesting "k8s.io/utils/clock/testing"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile/pods"
)

func newPace(t *testing.T) (*pods.CreationLimiter, cache.Indexer, *clocktesting.FakePassiveClock) {
	t.Helper()
	informer := informers.New(nil, informers.Options{}).Pods().Informer()
	if err := pods.AddIndexers(informer); err != nil {
		t.Fatal(err)
	}
	clk := clocktesting.NewFakePassiveClock(now)
	return pods.NewCreationLimiter(informer.GetIndexer(), &record.FakeRecorder{}, clk), informer.GetIndexer(), clk
}

// TestPause replaces a pod that always terminates immediately, as soon as the backoff allows it.
func TestPause(t *testing.T) {
	pace, _, clk := newPace(t)
	owner := &metav1.ObjectMeta{UID: "o", Generation: 1}
	var made []time.Duration
	for clk.Now().Before(now.Add(time.Hour)) {
		if left := pace.Backoff(owner, ""); left > 0 {
			clk.SetTime(clk.Now().Add(left))
			continue
		}
		made = append(made, clk.Now().Sub(now))
	}
	if got := fmt.Sprint(made[:6]); got != "[0s 1s 3s 7s 15s 31s]" || len(made) != 20 {
		t.Errorf("%d made, first at %s", len(made), got)
	}
	if pace.Backoff(owner, "other") != 0 {
		t.Error("another replica has to wait")
	}
	if owner.Generation++; pace.Backoff(owner, "") != 0 {
		t.Error("a changed owner has to wait")
	}
	clk.SetTime(clk.Now().Add(time.Hour))
	pace.Backoff(owner, "")
	if left := pace.Backoff(owner, ""); left != time.Second {
		t.Errorf("after an hour without failures, the first backoff is %v", left)
	}
}

func TestEndedSoon(t *testing.T) {
	ended := func(started time.Duration, change ...func(*corev1.Pod)) *corev1.Pod {
		return pod("p", append(change, func(p *corev1.Pod) {
			p.Status.Phase, p.Status.Conditions = corev1.PodFailed, nil
			p.Status.StartTime = &metav1.Time{Time: now.Add(-started)}
		})...)
	}
	stopped := func(p *corev1.Pod) {
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: metav1.NewTime(now)}}}}
	}
	for name, tc := range map[string]struct {
		pod  *corev1.Pod
		want bool
	}{
		"running":         {pod("p"), false},
		"refused":         {ended(0), true},
		"ran for seconds": {ended(5*time.Second, stopped), true},
		"ran for an hour": {ended(time.Hour, stopped), false},
	} {
		if got := pods.EndedSoon(tc.pod); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestRoom(t *testing.T) {
	pace, all, _ := newPace(t)
	add := func(namespace, owner string, n int, status corev1.PodStatus, change ...func(*corev1.Pod)) {
		for range n {
			p := pod(fmt.Sprintf("p%d", len(all.ListKeys())), change...)
			p.Namespace, p.OwnerReferences, p.Status = namespace, []metav1.OwnerReference{{UID: types.UID(owner), Controller: new(true)}}, status
			if err := all.Add(p); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(what, owner string, weight, want int) {
		t.Helper()
		got, err := pace.Allowed(&metav1.ObjectMeta{Namespace: "ns", UID: types.UID(owner)}, nil, math.MaxInt32, weight, pods.MaxIdle)
		if err != nil || got != want {
			t.Errorf("%s: %d, %v; want %d", what, got, err, want)
		}
	}
	waits := corev1.PodStatus{Phase: corev1.PodPending}
	placed := corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}}}
	deleted := func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: now} }

	check("none there", "a", 1, 500)
	check("none there, large", "a", 100, 5)
	check("none there, huge", "a", 10000, 1)
	add("other", "a", 600, waits)
	add("ns", "a", 600, placed)
	add("ns", "a", 600, corev1.PodStatus{Phase: corev1.PodFailed})
	check("no idle pods", "a", 1, 500)
	add("ns", "a", 250, waits)
	add("ns", "a", 100, corev1.PodStatus{Phase: corev1.PodFailed}, deleted) // kept by finalizers
	check("some wait", "a", 1, 150)
	add("ns", "b", 1520, waits)
	check("many idle pods in the namespace", "a", 1, 130)
	add("ns", "b", 30, waits)
	check("room only for a small batch", "a", 1, 0)
	add("ns", "b", 1000, waits)
	check("too many", "a", 1, 0)
	check("minimum for each owner", "c", 1, 10)
}
