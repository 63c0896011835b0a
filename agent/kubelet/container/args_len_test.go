package container

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

func TestArgsLen(t *testing.T) {
	for stack, want := range map[uint64]int{1 << 10: 128 << 10, 8 << 20: 2 << 20, 1 << 30: 6 << 20, unix.RLIM_INFINITY: 6 << 20} {
		if got := argsLen(stack); got != want {
			t.Errorf("stack size %d: got %d, want %d", stack, got, want)
		}
	}
}

// TestManyServices checks that a container does not start if the variables for services are longer
// than Linux allows.
func TestManyServices(t *testing.T) {
	var services []*corev1.Service
	for i := range 200 {
		s := &corev1.Service{Name: fmt.Sprintf("s%d", i), Spec: corev1.ServiceSpec{ClusterIP: "10.43.0.9"}}
		for port := range int32(500) {
			s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Port: port + 1, Protocol: corev1.ProtocolTCP})
		}
		services = append(services, s)
	}
	n := testNode(t)
	n.Services = func(string) ([]*corev1.Service, error) { return services, nil }
	_, err := configure(t, n, `containers: [{name: main}]`, nil)
	if err == nil || !strings.Contains(err.Error(), "set enableServiceLinks to false") {
		t.Errorf("got %v, want an error that names enableServiceLinks", err)
	}
	if _, err := configure(t, n, `{enableServiceLinks: false, containers: [{name: main}]}`, nil); err != nil {
		t.Errorf("without service links: %v", err)
	}
}
