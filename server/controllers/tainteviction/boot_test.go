package tainteviction

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
)

func TestSwitchedOffForTheNight(t *testing.T) {
	morning := time.Date(2026, 1, 2, 8, 0, 0, 0, time.UTC)
	evening := metav1.NewTime(morning.Add(-12 * time.Hour))
	r := &reconciler{clock: clock.RealClock{}, started: morning}
	p := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists, TolerationSeconds: new(int64(60))}}}}
	for key, since := range map[string]time.Time{corev1.TaintNodeNotReady: morning, corev1.TaintNodeUnreachable: morning, "maintenance": evening.Time} {
		if at, _ := r.evictionTime(p, []corev1.Taint{{Key: key, Effect: corev1.TaintEffectNoExecute, TimeAdded: &evening}}); at.Sub(since) != time.Minute {
			t.Errorf("%s: evicted at %s, want a minute after %s", key, at, since)
		}
	}
}
