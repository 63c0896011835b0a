package ingress

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/controllers/reconcile/services"
)

// addressesAnnotation asks for addresses of a load balancer. Skiff and MetalLB both understand it.
const addressesAnnotation = "metallb.io/loadBalancerIPs"

// copiedAnnotation lists the annotations of a service that come from its Gateway, so that they can be removed again.
const copiedAnnotation = "skiff.io/gateway-annotations"

// ensureService creates or updates a service and its slices. It returns the service as it was, nil if there is none yet.
func (r *reconciler) ensureService(ctx context.Context, want *corev1.Service, nodes []*corev1.Node, gateway string) (*corev1.Service, error) {
	api := r.Client.CoreV1().Services(want.Namespace)
	has := r.objects.Service(want.Namespace, want.Name)
	var err error
	switch {
	case has == nil:
		has = want.DeepCopy()
		merge(has, want)
		if _, err = api.Create(ctx, has, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) { // then the cache is stale
			return nil, fmt.Errorf("create the service %s/%s: %w", want.Namespace, want.Name, err)
		}
		err = nil
	case has.Labels[managedByLabel] != managedBy:
		return nil, fmt.Errorf("another service has the name %s/%s", want.Namespace, want.Name)
	default:
		update := has.DeepCopy()
		if merge(update, want); !apiequality.Semantic.DeepEqual(has, update) {
			_, err = api.Update(ctx, update, metav1.UpdateOptions{})
		}
	}
	if err != nil {
		return has, fmt.Errorf("update the service %s/%s: %w", want.Namespace, want.Name, err)
	}
	return has, r.ensureSlices(ctx, want, nodes, gateway)
}

// merge sets the fields that the controller owns. Users can set others, such as source ranges or the annotations of load balancers.
func merge(svc, want *corev1.Service) {
	services.AddLabels(svc, want.Labels)
	svc.OwnerReferences, svc.Spec.Selector = want.OwnerReferences, nil
	for name := range strings.SplitSeq(svc.Annotations[copiedAnnotation]+","+copiedAnnotation, ",") {
		delete(svc.Annotations, name)
	}
	for name, value := range want.Annotations {
		metav1.SetMetaDataAnnotation(&svc.ObjectMeta, name, value)
	}
	if len(want.Annotations) > 0 {
		svc.Annotations[copiedAnnotation] = strings.Join(slices.Sorted(maps.Keys(want.Annotations)), ",")
	}
	if svc.Spec.Type != want.Spec.Type { // the API server clears the fields of the old type
		svc.Spec.Type, svc.Spec.ExternalTrafficPolicy = want.Spec.Type, want.Spec.ExternalTrafficPolicy
	}
	old := svc.Spec.Ports
	svc.Spec.Ports = slices.Clone(want.Spec.Ports)
	for i := range svc.Spec.Ports {
		if j := slices.IndexFunc(old, func(p corev1.ServicePort) bool { return p.Name == svc.Spec.Ports[i].Name }); j >= 0 && svc.Spec.Type != corev1.ServiceTypeClusterIP {
			svc.Spec.Ports[i].NodePort = old[j].NodePort
		}
	}
}
