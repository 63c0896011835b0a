package translate

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// maxAncestors is the limit of the API.
const maxAncestors = 16

// noteUsers records that the Gateways of a route lead to the services.
func (t *translator) noteUsers(r *Route, services []types.NamespacedName) {
	for _, p := range r.parents {
		for _, service := range services {
			if users := t.serviceUsers[service]; len(p.attachments) > 0 && len(users) < maxAncestors && !slices.Contains(users, p.gateway) {
				t.serviceUsers[service] = append(users, p.gateway)
			}
		}
	}
}

// finishBackendPolicy sets the status of a policy, after the routes have been added.
func (t *translator) finishBackendPolicy(p *BackendPolicy) {
	var ancestors []gatewayv1.ParentReference
	for _, target := range p.targets() {
		for _, g := range t.serviceUsers[target.NamespacedName] {
			ancestors = append(ancestors, gatewayv1.ParentReference{
				Group: ptr.To[gatewayv1.Group](gatewayv1.GroupName), Kind: ptr.To[gatewayv1.Kind]("Gateway"),
				Namespace: new(gatewayv1.Namespace(g.Object.Namespace)), Name: gatewayv1.ObjectName(g.Object.Name),
			})
		}
		svc := t.Objects.Service(target.Namespace, target.Name)
		if svc != nil && target.port != "" && !slices.ContainsFunc(svc.Spec.Ports, func(port corev1.ServicePort) bool { return port.Name == target.port }) {
			p.ignored = cmp.Or(p.ignored, problem(gatewayv1.PolicyReasonTargetNotFound, fmt.Sprintf("The service %s has no port with the name %s", target.Name, target.port)))
		}
	}
	if len(ancestors) > 0 {
		t.resolveBackendPolicy(p)
	}
	if p.config != nil {
		t.warnOf(p.object(), cmp.Or(p.invalid, p.ignored, p.unresolved))
	}
	isFor := func(s gatewayv1.PolicyAncestorStatus, ref gatewayv1.ParentReference) bool {
		return s.ControllerName == GatewayController && reflect.DeepEqual(ref, s.AncestorRef)
	}
	list := slices.DeleteFunc(append([]gatewayv1.PolicyAncestorStatus{}, p.Object.Status.Ancestors...), func(s gatewayv1.PolicyAncestorStatus) bool {
		return s.ControllerName == GatewayController && !slices.ContainsFunc(ancestors, func(ref gatewayv1.ParentReference) bool { return isFor(s, ref) })
	})
	for _, ref := range ancestors {
		i := slices.IndexFunc(list, func(s gatewayv1.PolicyAncestorStatus) bool { return isFor(s, ref) })
		if i < 0 && len(list) == maxAncestors {
			continue
		} else if i < 0 {
			i, list = len(list), append(list, gatewayv1.PolicyAncestorStatus{AncestorRef: ref, ControllerName: GatewayController})
		}
		list[i].Conditions = t.conditions(p.Object, list[i].Conditions,
			condition(gatewayv1.PolicyConditionAccepted, cmp.Or(p.ignored, p.invalid)), condition(gatewayv1.BackendTLSPolicyConditionResolvedRefs, p.unresolved))
	}
	p.Status.Ancestors = list
}
