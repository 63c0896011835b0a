package services

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
)

func TestManyPorts(t *testing.T) {
	for _, c := range []struct{ ports, pods, want int }{{0, 5000, 5000}, {20, 5000, 5000}, {1000, 150, 150}, {1000, 5000, 150}} {
		all := make([]*corev1.Pod, c.pods)
		for i := range all {
			all[i] = &corev1.Pod{}
			all[i].Name = fmt.Sprint(i)
		}
		ready := all[c.pods-1]
		ready.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		events := record.NewFakeRecorder(1)
		got := Backends{Events: events}.limit(&corev1.Service{Spec: corev1.ServiceSpec{Ports: make([]corev1.ServicePort, c.ports)}}, all)
		if limited := c.want < c.pods; len(got) != c.want || limited != (len(events.Events) == 1) || limited && got[0] != ready {
			t.Errorf("%d ports, %d pods: %d endpoints, %d events, the first is %s", c.ports, c.pods, len(got), len(events.Events), got[0].Name)
		}
	}
}
