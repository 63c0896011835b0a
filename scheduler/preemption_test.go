package scheduler_test

import (
	"slices"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

func priority(n int32) func(*corev1.Pod) { return func(p *corev1.Pod) { p.Spec.Priority = &n } }

func never(p *corev1.Pod) {
	policy := corev1.PreemptNever
	p.Spec.PreemptionPolicy = &policy
}

// protect returns a budget that allows no disruption of pods with this label.
func protect(key, value string) *policyv1.PodDisruptionBudget {
	return &policyv1.PodDisruptionBudget{
		Name: value, Namespace: "default",
		Spec: policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{key: value}}},
	}
}

const (
	full      = "FailedScheduling: 0/1 nodes are available: 1 Insufficient cpu."
	fullBoth  = "FailedScheduling: 0/2 nodes are available: 2 Insufficient cpu."
	scheduled = "Scheduled: Successfully assigned default/p to "
)

func TestPreemption(t *testing.T) {
	for name, tc := range map[string]struct {
		objects []runtime.Object
		pod     *corev1.Pod
		want    []string
		gone    []string
	}{
		"only as many as needed, the least important first": {
			objects: []runtime.Object{node("a"), pod("low", cpu("1"), on("a"), priority(1)), pod("mid", cpu("1"), on("a"), priority(5))},
			pod:     pod("p", cpu("1"), priority(10)),
			want:    []string{"Preempted: Preempted by pod p on node a", full, scheduled + "a"},
			gone:    []string{"low"},
		},
		"node with the less important victim": {
			objects: []runtime.Object{node("a"), node("b"), pod("mid", cpu("2"), on("a"), priority(5)), pod("low", cpu("2"), on("b"), priority(1))},
			pod:     pod("p", cpu("1"), priority(10)),
			want:    []string{"Preempted: Preempted by pod p on node b", fullBoth, scheduled + "b"},
			gone:    []string{"low"},
		},
		"node without budget violations": {
			objects: []runtime.Object{
				node("a"), node("b"), pod("mid", cpu("2"), on("a"), priority(5)), pod("low", cpu("2"), on("b"), priority(1), labeled("app", "db")), protect("app", "db"),
			},
			pod:  pod("p", cpu("1"), priority(10)),
			want: []string{"Preempted: Preempted by pod p on node a", fullBoth, scheduled + "a"},
			gone: []string{"mid"},
		},
		"no pods of lower priority": {
			objects: []runtime.Object{node("a"), pod("equal", cpu("2"), on("a"), priority(10))},
			pod:     pod("p", cpu("1"), priority(10)),
			want:    []string{full + " preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod."},
		},
		"preemption does not help": {
			objects: []runtime.Object{node("a", cordoned), pod("low", cpu("2"), on("a"))},
			pod:     pod("p", cpu("1"), priority(10)),
			want: []string{"FailedScheduling: 0/1 nodes are available: 1 node(s) were unschedulable." +
				" preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."},
		},
		"preemptionPolicy=Never": {
			objects: []runtime.Object{node("a"), pod("low", cpu("2"), on("a"))},
			pod:     pod("p", cpu("1"), priority(10), never),
			want:    []string{full + " preemption: not eligible due to preemptionPolicy=Never."},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, tc.objects...)
				c.create(tc.pod)
				for _, want := range tc.want {
					if got := c.next(); got != want {
						t.Errorf("got  %s\nwant %s", got, want)
					}
				}
				left, err := c.client.CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{})
				if err != nil {
					t.Fatal(err)
				}
				for _, o := range tc.objects {
					p, ok := o.(*corev1.Pod)
					if !ok {
						continue
					}
					is := slices.ContainsFunc(left.Items, func(l corev1.Pod) bool { return l.Name == p.Name })
					if is == slices.Contains(tc.gone, p.Name) {
						t.Errorf("pod %s exists: %t", p.Name, is)
					}
				}
			})
		})
	}
}

// TestNominatedPodGetsItsRoom checks that the room made by preemption for one pod is not given to a
// pod of lower priority that is scheduled earlier.
func TestNominatedPodGetsItsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, node("a"), pod("low", cpu("1"), on("a"), priority(1)))
		c.prependReactor("delete", "pods", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, nil }) // it takes time
		c.create(pod("p", cpu("2"), priority(10)))
		for _, want := range []string{"Preempted: Preempted by pod p on node a", full} {
			if got := c.next(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		c.create(pod("late", cpu("1"), priority(5)))
		const late = full + " preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod."
		if got := c.next(); got != late {
			t.Errorf("the late pod: %s", got)
		}
		if err := c.client.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("pods"), "default", "low"); err != nil {
			t.Fatal(err)
		}
		got := c.next()
		if got == late { // it is retried, too
			got = c.next()
		}
		if got != scheduled+"a" {
			t.Errorf("got %s", got)
		}
	})
}

// TestRoomForADeletedPod checks that room made by preemption is available to all pods if the
// preempting pod is deleted.
func TestRoomForADeletedPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, node("a"), pod("low", cpu("2"), on("a"), priority(1)))
		c.prependReactor("delete", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			err := c.client.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("pods"), "default", "p")
			synctest.Wait() // until the scheduler has seen the deletion
			return false, nil, err
		})
		c.create(pod("p", cpu("2"), priority(10)))
		if got := c.next(); got != "Preempted: Preempted by pod p on node a" {
			t.Errorf("got %s", got)
		}
		c.create(pod("late", cpu("2")))
		if got := c.next(); got != "Scheduled: Successfully assigned default/late to a" {
			t.Errorf("got %s", got)
		}
	})
}
