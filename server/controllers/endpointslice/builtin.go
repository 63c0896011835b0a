package endpointslice

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/services"
)

// builtInManager is the managed-by label of slices for parts of Skiff. With name, the library would empty them.
const builtInManager = "metrics.skiff.io"

// reconcileBuiltIn maintains the slice with the boxes that serve the metrics that a service asks for.
func (r *reconciler) reconcileBuiltIn(ctx context.Context, svc *corev1.Service) (reconcile.Result, error) {
	name := svc.Name + "-skiff-metrics"
	if targets, again := r.builtIn.Find(svc); targets != nil {
		return again, services.EnsureSlice(ctx, r.client.Interface, r.slices, builtInSlice(name, svc, targets))
	}
	if old, err := r.slices.EndpointSlices(svc.Namespace).Get(name); err == nil && old.Labels[discoveryv1.LabelManagedBy] == builtInManager {
		return reconcile.Result{}, reconcile.IgnoreNotFound(r.client.Interface.DiscoveryV1().EndpointSlices(svc.Namespace).Delete(ctx, name, metav1.DeleteOptions{}))
	}
	return reconcile.Result{}, nil
}

func builtInSlice(name string, svc *corev1.Service, t *services.Targets) *discoveryv1.EndpointSlice {
	slice := &discoveryv1.EndpointSlice{
		Name: name, Namespace: svc.Namespace, Labels: svc.Labels,
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(svc, corev1.SchemeGroupVersion.WithKind("Service"))},
		AddressType:     discoveryv1.AddressType(t.Family),
		Ports:           []discoveryv1.EndpointPort{{Name: &t.Port.Name, Port: &t.Port.Port, Protocol: &t.Port.Protocol, AppProtocol: t.Port.AppProtocol}},
	}
	services.AddLabels(slice, map[string]string{discoveryv1.LabelServiceName: svc.Name, discoveryv1.LabelManagedBy: builtInManager, corev1.IsHeadlessService: ""})
	for _, box := range t.Boxes {
		a := box.Address()
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Addresses: []string{a.IP}, NodeName: a.NodeName, TargetRef: a.TargetRef, Conditions: discoveryv1.EndpointConditions{Ready: &box.Ready},
		})
	}
	return slice
}
