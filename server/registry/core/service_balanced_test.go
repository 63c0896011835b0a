package core_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/grant"
	"skiff/server/registry/core"
)

// balancer creates a load balancer in another namespace that holds TCP ports, with an address or without.
func (w *world) balancer(condition string, withAddress bool, numbers ...int32) *corev1.Service {
	w.t.Helper()
	s := service("balancer", corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, AllocateLoadBalancerNodePorts: new(false)})
	s.Namespace, s.Spec.Ports = "other", nil
	entry := corev1.LoadBalancerIngress{IP: "192.0.2.1"}
	for i, n := range numbers {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: string(rune('a' + i)), Port: n})
		entry.Ports = append(entry.Ports, corev1.PortStatus{Port: n, Protocol: corev1.ProtocolTCP})
	}
	s = w.mustCreate("services", s).(*corev1.Service)
	s.Status.Conditions = []metav1.Condition{{Type: condition}}
	if withAddress {
		s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{entry}
	} else {
		s.Status.Conditions[0].Message = grant.Keeping("no node", s.Spec.Ports)
	}
	written, err := w.replace("services", "status", s)
	if err != nil {
		w.t.Fatal(err)
	}
	return written.(*corev1.Service)
}

func withNodePorts(ports ...corev1.ServicePort) corev1.ServiceSpec {
	return corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: ports}
}

func TestNodePortsOfLoadBalancers(t *testing.T) {
	const taken = "Invalid value: 30001: provided port is already allocated"
	udp := corev1.ServicePort{Name: "udp", Port: 53, Protocol: corev1.ProtocolUDP, NodePort: 30001}
	for _, withAddress := range []bool{true, false} {
		w := newWorld(t, "10.96.0.0/12", core.Deps{})
		holder := w.balancer(grant.NodeAddressesCondition, withAddress, 30001, 30002, 30003)
		for at, spec := range map[string]corev1.ServiceSpec{
			"ports[0].nodePort": withNodePorts(corev1.ServicePort{Port: 80, NodePort: 30001}),
			"ports[1].nodePort": withNodePorts(udp, corev1.ServicePort{Name: "tcp", Port: 53}),
			"healthCheckNodePort": {
				Type: corev1.ServiceTypeLoadBalancer, ExternalTrafficPolicy: corev1.ServiceExternalTrafficPolicyLocal, HealthCheckNodePort: 30001,
			},
		} {
			_, err := w.create("services", service("asks", spec))
			wantError(t, err, at+": "+taken)
		}
		if got := w.service("any", withNodePorts()).Spec.Ports[0].NodePort; got != 30000 {
			t.Errorf("got the port %d", got)
		}
		_, err := w.create("services", service("more", withNodePorts()))
		wantError(t, err, "range is full")

		s := w.service("udp", withNodePorts(udp))
		s.Spec.Ports[0].Protocol = corev1.ProtocolTCP
		_, err = w.replace("services", "", s)
		wantError(t, err, taken)

		holder.Spec.Ports[1].NodePort = 30002
		if _, err := w.replace("services", "", holder); err != nil {
			t.Errorf("its own port: %v", err)
		}
	}
}

func TestPortsOfPoolsAreNoNodePorts(t *testing.T) {
	w := newWorld(t, "10.96.0.0/12", core.Deps{})
	w.balancer(grant.PoolAddressesCondition, true, 30001)
	w.service("a", withNodePorts(corev1.ServicePort{Port: 80, NodePort: 30001}))
}

func TestLoadBalancersDoNotBlockAllNodePorts(t *testing.T) {
	w := newWorld(t, "10.96.0.0/12", core.Deps{NodePorts: core.PortRange{Base: 30000, Size: 17}})
	var all []int32
	for n := range int32(17) {
		all = append(all, 30000+n)
	}
	w.balancer(grant.NodeAddressesCondition, true, all...)
	if got := w.service("a", withNodePorts()).Spec.Ports[0].NodePort; got != 30016 {
		t.Errorf("got the port %d, want the one beyond the other namespace's quota", got)
	}
}
