package proxy

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/proxy/service"
)

// input is a service, nil if it does not exist, with its endpoint slices. Its cost and its rules must come
// from the same versions of them.
type input struct {
	key    string
	svc    *corev1.Service
	slices []*discoveryv1.EndpointSlice
}

func (p *proxier) lookUp(key string) input {
	o, ok, err := p.services.GetIndexer().GetByKey(key)
	if err != nil || !ok {
		return input{key: key}
	}
	return input{key, o.(*corev1.Service), p.slicesOf(key)}
}

// charge returns the inputs of changed services, in the same order, and then those of services whose budget has
// changed because of them.
func (p *proxier) charge(keys []string) (inputs []input) {
	seen := make(map[string]bool, len(keys))
	for len(keys) > 0 {
		for _, key := range keys {
			in, cost := p.lookUp(key), 0
			if in.svc != nil {
				cost = service.Cost(in.svc, in.slices)
			}
			p.budgets.Set(key, cost)
			inputs, seen[key] = append(inputs, in), true
		}
		keys = slices.DeleteFunc(p.budgets.Settle(), func(key string) bool { return seen[key] })
	}
	return inputs
}

// fit returns the service with the ports that its budget covers, and tells its owner about the others.
func (p *proxier) fit(in input) *corev1.Service {
	svc := service.Fit(in.svc, in.slices, p.budgets.Of(in.key))
	missing := len(in.svc.Spec.Ports) - len(svc.Spec.Ports)
	if missing > 0 && p.warn != nil {
		p.warn(&corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: svc.Namespace, Name: svc.Name, UID: svc.UID}, "TooManyRules", fmt.Sprintf(
			"The last %d of %d ports have no effect: the Services of the namespace have too many combinations of ports, addresses and endpoints. "+
				"Remove some, or move the Service to another namespace", missing, len(in.svc.Spec.Ports)))
	}
	return svc
}
