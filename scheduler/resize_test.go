package scheduler_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// TestRoomFromAResize checks that a pod occupies what it still has, or may still get, until its status tells otherwise.
func TestRoomFromAResize(t *testing.T) {
	requests := func(amount string) *corev1.ResourceRequirements {
		return &corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(amount)}}
	}
	has := func(name, amount string) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{Name: name, Resources: requests(amount)}}
	}
	for name, shape := range map[string]func(p *corev1.Pod, done bool){
		"sidecar": func(p *corev1.Pod, done bool) {
			p.Spec.InitContainers = []corev1.Container{{Name: "side", RestartPolicy: ptr.To(corev1.ContainerRestartPolicyAlways), Resources: *requests("1")}}
			if p.Status.InitContainerStatuses = has("side", "2"); done {
				p.Status.InitContainerStatuses = has("side", "1")
			}
		},
		"pod-level": func(p *corev1.Pod, done bool) {
			p.Spec.Resources = requests("1")
			if p.Status.Resources = requests("2"); done {
				p.Status.Resources = requests("1")
			}
		},
		"infeasible": func(p *corev1.Pod, done bool) {
			cpu("2")(p)
			if p.Status.ContainerStatuses = has(p.Spec.Containers[0].Name, "1"); done {
				p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Reason: corev1.PodReasonInfeasible}}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				resized := func(done bool) *corev1.Pod { return pod("q", on("a"), func(p *corev1.Pod) { shape(p, done) }) }
				c := start(t, node("a"), resized(false))
				c.create(pod("p", cpu("1")))
				if got := c.next(); !strings.HasPrefix(got, "FailedScheduling") {
					t.Fatalf("got %s, want a failure", got)
				}
				begin := time.Now()
				if _, err := c.client.CoreV1().Pods("default").UpdateStatus(t.Context(), resized(true), metav1.UpdateOptions{}); err != nil {
					t.Fatal(err)
				}
				if got := c.next(); got != "Scheduled: Successfully assigned default/p to a" || time.Since(begin) > time.Minute {
					t.Errorf("%s after %v", got, time.Since(begin))
				}
			})
		})
	}
}
