// Package apiserviceavailability sets the condition Available of APIServices, with upstream's reasons
// and messages. The API server only forwards requests to those that are available.
package apiserviceavailability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
)

const (
	// period is the time between two checks of a server, as in upstream. firstRetry replaces it after
	// a server has begun to fail, and grows from there.
	period     = 30 * time.Second
	firstRetry = 500 * time.Millisecond

	failedCheck = "FailedDiscoveryCheck"
)

// Check returns an error if the server of an APIService does not answer.
type Check func(context.Context, *apiregistrationv1.APIService) error

// New returns the controller. Its keys are the names of APIServices.
func New(client *apiservices.Client, f informers.Factory, clk clock.PassiveClock, check Check) reconcile.Controller {
	r := &reconciler{client: client, services: f.Services().Lister(), slices: f.EndpointSlices().Lister(), clock: clk, check: check}
	return reconcile.Controller{
		Name: "apiservice-availability", Reconciler: r, Workers: 32, // a server that hangs keeps a worker for seconds
		Sources: []reconcile.Source{
			reconcile.Watch(client.Informer, func(old, new *apiregistrationv1.APIService, enqueue func(string)) {
				// Not after an update of the status: a server with ever new errors would cause a loop.
				if new != nil && (old == nil || old.UID != new.UID || !equality.Semantic.DeepEqual(old.Spec, new.Spec)) {
					enqueue(new.Name)
				}
			}),
			reconcile.Watch(f.Services().Informer(), func(old, new *corev1.Service, enqueue func(string)) {
				s := cmp.Or(new, old)
				r.enqueueUsers(s.Namespace, s.Name, enqueue)
			}),
			reconcile.Watch(f.EndpointSlices().Informer(), func(old, new *discoveryv1.EndpointSlice, enqueue func(string)) {
				s := cmp.Or(new, old)
				r.enqueueUsers(s.Namespace, s.Labels[discoveryv1.LabelServiceName], enqueue)
			}),
		},
	}
}

type reconciler struct {
	client   *apiservices.Client
	services corelisters.ServiceLister
	slices   discoverylisters.EndpointSliceLister
	clock    clock.PassiveClock
	check    Check
}

// enqueueUsers enqueues the APIServices that refer to a service.
func (r *reconciler) enqueueUsers(namespace, service string, enqueue func(string)) {
	for _, name := range r.client.NamesByService(namespace, service) {
		enqueue(name)
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, name string) (reconcile.Result, error) {
	found, err := r.client.Lister.Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	want, err := r.availability(ctx, found)
	if err != nil {
		return reconcile.Result{}, err
	}
	want.LastTransitionTime = metav1.NewTime(r.clock.Now())
	update := found.DeepCopy()
	since := setCondition(&update.Status, want)
	if !equality.Semantic.DeepEqual(found.Status, update.Status) {
		if _, err := r.client.UpdateStatus(ctx, update, metav1.UpdateOptions{}); err != nil {
			return reconcile.Result{}, reconcile.IgnoreNotFound(err)
		}
	}
	switch {
	case found.Spec.Service == nil:
		return reconcile.Result{}, nil
	case want.Reason == failedCheck:
		return reconcile.Result{RequeueAfter: min(max(r.clock.Since(since), firstRetry), period)}, nil
	}
	return reconcile.Result{RequeueAfter: period}, nil
}

type condition = apiregistrationv1.APIServiceCondition

func available(reason, message string) condition {
	return condition{Type: apiregistrationv1.Available, Status: apiregistrationv1.ConditionTrue, Reason: reason, Message: message}
}

func unavailable(reason, format string, args ...any) condition {
	return condition{Type: apiregistrationv1.Available, Status: apiregistrationv1.ConditionFalse, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// setCondition adds or replaces a condition, and returns since when it has had its status.
func setCondition(status *apiregistrationv1.APIServiceStatus, c condition) time.Time {
	i := slices.IndexFunc(status.Conditions, func(have condition) bool { return have.Type == c.Type })
	if i < 0 {
		status.Conditions = append(status.Conditions, c)
		return c.LastTransitionTime.Time
	}
	if status.Conditions[i].Status == c.Status {
		c.LastTransitionTime = status.Conditions[i].LastTransitionTime
	}
	status.Conditions[i] = c
	return c.LastTransitionTime.Time
}

// availability returns the condition Available.
func (r *reconciler) availability(ctx context.Context, s *apiregistrationv1.APIService) (condition, error) {
	ref := s.Spec.Service
	if ref == nil {
		return available("Local", "Local APIServices are always available"), nil
	}
	what := fmt.Sprintf("service/%s in %q", ref.Name, ref.Namespace)
	service, err := r.services.Services(ref.Namespace).Get(ref.Name)
	if err != nil {
		return unavailable("ServiceNotFound", "%s is not present", what), reconcile.IgnoreNotFound(err)
	}
	if service.Spec.Type == corev1.ServiceTypeClusterIP {
		port := ptr.Deref(ref.Port, 443)
		i := slices.IndexFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == port })
		if i < 0 {
			return unavailable("ServicePortError", "%s is not listening on port %d", what, port), nil
		}
		endpoints, err := r.slices.EndpointSlices(ref.Namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: ref.Name}))
		if err != nil || len(endpoints) == 0 {
			return unavailable("EndpointsNotFound", "cannot find endpointslices for %s", what), err
		}
		name := service.Spec.Ports[i].Name
		if !slices.ContainsFunc(endpoints, func(e *discoveryv1.EndpointSlice) bool { return serves(e, name) }) {
			return unavailable("MissingEndpoints", "endpointslices for %s have no addresses with port name %q", what, name), nil
		}
	}
	if err := r.check(ctx, s); err != nil {
		return unavailable(failedCheck, "%v", err), ctx.Err()
	}
	return available("Passed", "all checks passed"), nil
}

// serves reports whether the slice has a ready endpoint for the port.
func serves(slice *discoveryv1.EndpointSlice, port string) bool {
	return slices.ContainsFunc(slice.Ports, func(p discoveryv1.EndpointPort) bool { return p.Port != nil && ptr.Deref(p.Name, "") == port }) &&
		slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) })
}
