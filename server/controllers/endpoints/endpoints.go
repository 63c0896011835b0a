// Package endpoints publishes the addresses of services' pods in the legacy Endpoints API, for
// clients that do not use EndpointSlices.
package endpoints

import (
	"context"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	libutil "k8s.io/endpointslice/util"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/scrape"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/services"
)

const (
	labelManagedBy = "endpoints.kubernetes.io/managed-by"
	name           = "endpoint-controller"
)

// New returns the Endpoints controller. isServer reports whether a node runs one of the cluster's
// servers. parts are the parts of Skiff that a service can stand for.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, isServer func(node string) bool, parts []*scrape.Part) reconcile.Controller {
	svc, pod, ep := f.Services(), f.Pods(), f.Endpoints()
	r := &reconciler{
		client: client, events: events, services: svc.Lister(), backends: services.Backends{Pods: pod.Lister(), IsServer: isServer}, endpoints: ep.Lister(),
		triggers: libutil.NewTriggerTimeTracker(), expectations: expectations.New(ep.Informer().GetIndexer()), builtIn: services.NewBuiltIn(f, parts),
	}
	return reconcile.Controller{
		Name: "endpoints", Reconciler: r, Workers: 5, Reads: r.builtIn.Reads,
		Sources: []reconcile.Source{
			reconcile.Watch(svc.Informer(), onService),
			services.ForPods(pod.Informer(), svc.Informer()),
			reconcile.Watch(ep.Informer(), onEndpoints),
		},
	}
}

// deletedPrefix marks the key of a deleted service.
const deletedPrefix = "!"

func onService(old, new *corev1.Service, enqueue func(string)) {
	if new == nil {
		enqueue(deletedPrefix + reconcile.Key(old))
		return
	}
	enqueue(reconcile.Key(new))
}

// onEndpoints enqueues the service of Endpoints that were deleted, to recreate them, and of managed
// Endpoints that exist at startup, to find those without a service. As upstream, the controller
// reverts manual changes only when the service or a pod changes.
func onEndpoints(old, new *corev1.Endpoints, enqueue func(string)) {
	switch {
	case new == nil:
		enqueue(reconcile.Key(old))
	case old == nil && new.Labels[labelManagedBy] == name:
		enqueue(reconcile.Key(new))
	}
}

type reconciler struct {
	client       kubernetes.Interface
	events       record.EventRecorder
	services     corelisters.ServiceLister
	backends     services.Backends
	builtIn      services.BuiltIn
	endpoints    corelisters.EndpointsLister
	triggers     *libutil.TriggerTimeTracker
	expectations *expectations.Tracker
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	key, deleted := strings.CutPrefix(key, deletedPrefix)
	ns, svcName, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	svc, err := r.services.Services(ns).Get(svcName)
	if apierrors.IsNotFound(err) {
		r.triggers.DeleteService(ns, svcName)
		return reconcile.Result{}, r.remove(ctx, ns, svcName, deleted)
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if svc.Spec.Type == corev1.ServiceTypeExternalName || svc.Spec.Selector == nil || svc.DeletionTimestamp != nil {
		return reconcile.Result{}, nil
	}
	if !r.expectations.Satisfied(key) {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	own, err := r.backends.List(svc)
	if err != nil {
		return reconcile.Result{}, err
	}
	current, err := r.endpoints.Endpoints(ns).Get(svcName)
	if apierrors.IsNotFound(err) {
		current = nil
	} else if err != nil {
		return reconcile.Result{}, err
	}
	trigger := r.triggers.ComputeEndpointLastChangeTriggerTime(ns, svc, own)
	targets, again := r.builtIn.Find(svc)
	return again, r.write(ctx, key, svc, current, append(subsets(svc, own), builtInSubsets(targets)...), trigger)
}

// remove deletes the Endpoints of a service that does not exist. Endpoints that users created
// without a service are kept, unless a service with the same name was deleted.
func (r *reconciler) remove(ctx context.Context, ns, svcName string, deleted bool) error {
	ep, err := r.endpoints.Endpoints(ns).Get(svcName)
	if apierrors.IsNotFound(err) || err == nil && !deleted && ep.Labels[labelManagedBy] != name {
		return nil
	}
	if err != nil {
		return err
	}
	err = r.client.CoreV1().Endpoints(ns).Delete(ctx, svcName, *metav1.NewPreconditionDeleteOptions(string(ep.UID)))
	return reconcile.IgnoreGone(err)
}

func (r *reconciler) write(ctx context.Context, key string, svc *corev1.Service, current *corev1.Endpoints, want []corev1.EndpointSubset, trigger time.Time) error {
	update := &corev1.Endpoints{Name: svc.Name, Namespace: svc.Namespace}
	if current != nil {
		update = current.DeepCopy()
	}
	over := truncate(want)
	update.Subsets = want
	update.Labels = maps.Clone(svc.Labels)
	if update.Labels == nil {
		update.Labels = map[string]string{}
	}
	delete(update.Labels, corev1.IsHeadlessService)
	if svc.Spec.ClusterIP == "" || svc.Spec.ClusterIP == corev1.ClusterIPNone {
		update.Labels[corev1.IsHeadlessService] = ""
	}
	update.Labels[labelManagedBy] = name
	if update.Annotations == nil {
		update.Annotations = map[string]string{}
	}
	delete(update.Annotations, corev1.EndpointsOverCapacity)
	if over {
		update.Annotations[corev1.EndpointsOverCapacity] = "truncated"
	}
	if current != nil && apiequality.Semantic.DeepEqual(current, update) {
		return nil
	}
	delete(update.Annotations, corev1.EndpointsLastChangeTriggerTime)
	if !trigger.IsZero() {
		update.Annotations[corev1.EndpointsLastChangeTriggerTime] = trigger.UTC().Format(time.RFC3339Nano)
	}
	return r.send(ctx, key, svc, current, update)
}

func (r *reconciler) send(ctx context.Context, key string, svc *corev1.Service, current, update *corev1.Endpoints) error {
	var out *corev1.Endpoints
	var err error
	if current == nil {
		out, err = r.client.CoreV1().Endpoints(svc.Namespace).Create(ctx, update, metav1.CreateOptions{})
	} else {
		out, err = r.client.CoreV1().Endpoints(svc.Namespace).Update(ctx, update, metav1.UpdateOptions{})
	}
	switch {
	case err == nil:
		r.expectations.Wrote(key, out.ResourceVersion)
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return nil
	case current == nil && !apierrors.IsAlreadyExists(err):
		r.events.Eventf(update, corev1.EventTypeWarning, "FailedToCreateEndpoint", "Failed to create endpoint for service %v/%v: %v", svc.Namespace, svc.Name, err)
	case !apierrors.IsConflict(err):
		r.events.Eventf(update, corev1.EventTypeWarning, "FailedToUpdateEndpoint", "Failed to update endpoint %v/%v: %v", svc.Namespace, svc.Name, err)
	}
	return err
}
