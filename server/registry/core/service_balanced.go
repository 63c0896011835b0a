package core

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/internal/kube/grant"
	"skiff/server/registry"
)

// balancedPorts has the protocols of the ports in the range of node ports that load balancers hold on the addresses of nodes.
type balancedPorts map[int32][]corev1.Protocol

// balancedPorts returns those of other services than s. Only as many count as a namespace has left of its quota of node
// ports. Otherwise a few load balancers could block the whole range.
func (a *allocator) balancedPorts(ctx context.Context, r registry.Reader, s *corev1.Service) (balancedPorts, error) {
	services, err := r.List(ctx, schema.GroupResource{Resource: "services"}, "")
	if err != nil {
		return nil, fmt.Errorf("find the ports of load balancers: %w", err)
	}
	used, held := map[string]int{}, balancedPorts{}
	for _, o := range services {
		used[o.GetNamespace()] += len(nodePorts(&o.(*corev1.Service).Spec))
	}
	for _, o := range services {
		if o.GetNamespace() == s.Namespace && o.GetName() == s.Name {
			continue
		}
		for _, p := range grant.HeldOnNodes(o.(*corev1.Service)) {
			if a.ports.contains(p.Port) && used[o.GetNamespace()] < a.portQuota.most {
				held[p.Port] = append(held[p.Port], p.Protocol)
				used[o.GetNamespace()]++
			}
		}
	}
	return held, nil
}

// checkBalanced returns an error if a service gets a node port that a load balancer holds, also by changing the protocol of
// one that it has. old may be nil.
func (p *portPicker) checkBalanced(s, old *corev1.Service) error {
	type nodePort struct {
		number   int32
		protocol corev1.Protocol
	}
	had := map[nodePort]bool{}
	if old != nil {
		had[nodePort{old.Spec.HealthCheckNodePort, corev1.ProtocolTCP}] = true
		for _, port := range old.Spec.Ports {
			had[nodePort{port.NodePort, port.Protocol}] = true
		}
	}
	check := func(n nodePort, at *field.Path) error {
		if n.number == 0 || had[n] {
			return nil
		}
		held, err := p.balanced()
		if err == nil && slices.Contains(held[n.number], n.protocol) {
			return invalidService(s, field.Invalid(at, n.number, errPortTaken.Error()+" to a load balancer on the addresses of the nodes"))
		}
		return err
	}
	for i, port := range s.Spec.Ports {
		if err := check(nodePort{port.NodePort, port.Protocol}, path("spec", "ports").Index(i).Child("nodePort")); err != nil {
			return err
		}
	}
	return check(nodePort{s.Spec.HealthCheckNodePort, corev1.ProtocolTCP}, path("spec", "healthCheckNodePort"))
}
