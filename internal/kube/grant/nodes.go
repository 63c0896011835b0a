package grant

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
)

// A status only has ports for its addresses. While a Service has none, as when its only pod restarts, the message of its
// NodeAddressesCondition ends with keeps and its ports. Tenants cannot change that condition.
const keeps = "; it keeps the ports "

// Keeping returns the message for the NodeAddressesCondition of a Service without addresses that keeps these ports.
func Keeping(message string, ports []corev1.ServicePort) string {
	message = strings.ReplaceAll(message, keeps, "…") // it can quote the Service's annotations
	if len(ports) == 0 {
		return message
	}
	names := make([]string, len(ports))
	for i, p := range ports {
		names[i] = port{p.Port, p.Protocol}.String()
	}
	return message + keeps + strings.Join(names, " ")
}

// WithoutKeeping returns the message that was passed to Keeping.
func WithoutKeeping(message string) string {
	message, _, _ = strings.Cut(message, keeps)
	return message
}

// HeldOnNodes returns the ports in a Service's spec that Skiff's load balancer has given to it on the addresses of nodes.
// It has them on all nodes, also on those that do not forward them at present: no other load balancer, node port or new
// listener of a Gateway gets them.
func HeldOnNodes(svc *corev1.Service) []corev1.ServicePort {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer || BuiltIn(svc) != NodeAddressesCondition {
		return nil
	}
	working, kept := map[port]bool{}, map[string]bool{}
	for i := range svc.Status.LoadBalancer.Ingress {
		entry := &svc.Status.LoadBalancer.Ingress[i]
		_, forwarded := Address(entry)
		for _, p := range entry.Ports {
			if forwarded && p.Error == nil {
				working[port{p.Port, p.Protocol}] = true
			}
		}
	}
	_, names, _ := strings.Cut(meta.FindStatusCondition(svc.Status.Conditions, NodeAddressesCondition).Message, keeps)
	for name := range strings.FieldsSeq(names) {
		kept[name] = true
	}
	return slices.DeleteFunc(slices.Clone(svc.Spec.Ports), func(from corev1.ServicePort) bool {
		p := port{from.Port, from.Protocol}
		return !working[p] && !kept[p.String()]
	})
}
