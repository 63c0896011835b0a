package controllers

import (
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/record"

	"skiff/server/controllers/devicetainteviction"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/resourceclaim"
)

func (b *builder) resourceClaims() {
	b.forDevices("resource_claim", func(events record.EventRecorder) (reconcile.Controller, error) {
		return resourceclaim.New(b.Client, b.Informers, events)
	})
}

func (b *builder) deviceTaints() {
	b.forDevices("device-taint-eviction-controller", func(events record.EventRecorder) (reconcile.Controller, error) {
		return devicetainteviction.New(b.Client, b.Informers, events, b.Clock)
	})
}

// forDevices adds a controller of dynamic resource allocation. It starts with the first object that it may have to look
// after: a pod with claims, a claim, whose pods may be gone, or a rule, which gets a status
// (docs/internals/adr/0035-devices-cost-nothing-until-they-are-claimed.md).
func (b *builder) forDevices(name string, build func(record.EventRecorder) (reconcile.Controller, error)) {
	events := b.events(name)
	lazy := reconcile.NewLazy(func() ([]reconcile.Controller, error) {
		c, err := build(events)
		return []reconcile.Controller{c}, err
	})
	neededBy := []schema.GroupResource{resourcev1.Resource("resourceclaims"), resourcev1.Resource("devicetaintrules")}
	b.add(reconcile.Controller{Name: name, Lazy: lazy, NeededBy: neededBy, Sources: []reconcile.Source{
		reconcile.Watch(b.Informers.Pods().Informer(), func(_, pod *corev1.Pod, need func(string)) {
			if pod != nil && len(pod.Spec.ResourceClaims) > 0 {
				need(pod.Name)
			}
		}),
	}})
}
