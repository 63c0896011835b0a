package grant

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestKeeping checks that a tenant gets no port by an annotation that the message quotes.
func TestKeeping(t *testing.T) {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, Ports: []corev1.ServicePort{{Port: 80, Protocol: "TCP"}, {Port: 81, Protocol: "TCP"}}}}
	for kept := range 2 {
		message := Keeping(`there is no pool "`+Keeping("", svc.Spec.Ports)+` "`, svc.Spec.Ports[:kept])
		svc.Status.Conditions = []metav1.Condition{{Type: NodeAddressesCondition, Message: message}}
		if held := HeldOnNodes(svc); len(held) != kept {
			t.Errorf("%q: it holds %v", message, held)
		}
	}
}
