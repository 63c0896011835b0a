package controllers

import (
	"errors"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/informers"
	"skiff/server/controllers/devicetainteviction"
	"skiff/server/controllers/resourceclaim"
	"skiff/server/reconcile"
)

// deviceControllers are the controllers of dynamic resource allocation. They start with the first object
// that they have to look after (docs/adr/0035-devices-cost-nothing-until-they-are-claimed.md).
type deviceControllers struct{ *reconcile.Lazy }

func newDeviceControllers(d Deps) deviceControllers {
	return deviceControllers{reconcile.NewLazy(func() ([]reconcile.Controller, error) {
		claims, claimsErr := resourceclaim.New(d.Client, d.Informers, d.Events.NewRecorder("resource_claim"))
		taints, taintsErr := devicetainteviction.New(d.Client, d.Informers, d.Events.NewRecorder("device-taint-eviction-controller"), d.Clock)
		return []reconcile.Controller{claims, taints}, errors.Join(claimsErr, taintsErr)
	})}
}

// placeholder returns their entry in the list of controllers. A pod with claims starts them.
func (c deviceControllers) placeholder(f informers.Factory) reconcile.Controller {
	return reconcile.Controller{Name: "dynamic-resource-allocation", Lazy: c.Lazy, Sources: []reconcile.Source{
		reconcile.Watch(f.Pods().Informer(), func(_, pod *corev1.Pod, need func(string)) {
			if pod != nil && len(pod.Spec.ResourceClaims) > 0 {
				need(pod.Name)
			}
		}),
	}}
}

// seen starts them for a claim, whose pods may be gone, and for a rule, which gets a status.
func (c deviceControllers) seen(r schema.GroupResource) {
	if r == resourcev1.Resource("resourceclaims") || r == resourcev1.Resource("devicetaintrules") {
		c.Need()
	}
}
