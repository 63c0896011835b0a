// Package endpointslicemirroring copies Endpoints that users create for services without a selector
// to EndpointSlices, because proxies read only those.
package endpointslicemirroring

import (
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
)

const (
	name = "endpointslicemirroring-controller.k8s.io"
	// labelSkip excludes Endpoints from mirroring, as does annotationLeader, which marks those that
	// were used for leader election.
	labelSkip        = "endpointslice.kubernetes.io/skip-mirror"
	annotationLeader = "control-plane.alpha.kubernetes.io/leader"
)

// New returns the controller. A service and its Endpoints have the same key.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	svc, ep, slice := f.Services(), f.Endpoints(), f.EndpointSlices()
	r := &reconciler{client: client, services: svc.Lister(), endpoints: ep.Lister(), slices: slice.Lister(), expectations: expectations.New(slice.Informer().GetIndexer())}
	return reconcile.Controller{
		Name: "endpointslice-mirroring", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.For(svc.Informer()),
			reconcile.For(ep.Informer()),
			reconcile.Watch(slice.Informer(), func(old, new *discoveryv1.EndpointSlice, enqueue func(string)) {
				for _, s := range []*discoveryv1.EndpointSlice{old, new} {
					if s != nil && s.Labels[discoveryv1.LabelManagedBy] == name {
						enqueue(s.Namespace + "/" + s.Labels[discoveryv1.LabelServiceName])
					}
				}
			}),
		},
	}
}

type reconciler struct {
	client       kubernetes.Interface
	services     corelisters.ServiceLister
	endpoints    corelisters.EndpointsLister
	slices       discoverylisters.EndpointSliceLister
	expectations *expectations.Tracker
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, svcName, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	if !r.expectations.Satisfied(key) {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	all, err := r.slices.EndpointSlices(ns).List(labels.Set{
		discoveryv1.LabelServiceName: svcName, discoveryv1.LabelManagedBy: name,
	}.AsSelectorPreValidated())
	if err != nil {
		return reconcile.Result{}, err
	}
	have, _ := expectations.SplitDeleted(r.expectations, key, all)
	svc, err := r.services.Services(ns).Get(svcName)
	if err != nil && !apierrors.IsNotFound(err) {
		return reconcile.Result{}, err
	}
	ep, eperr := r.endpoints.Endpoints(ns).Get(svcName)
	if eperr != nil && !apierrors.IsNotFound(eperr) {
		return reconcile.Result{}, eperr
	}
	var want []*discoveryv1.EndpointSlice
	if err == nil && eperr == nil && svc.Spec.Selector == nil && svc.DeletionTimestamp == nil && mirrored(ep) {
		want = desired(ep)
	}
	return reconcile.Result{}, r.apply(ctx, key, ns, have, want)
}

func mirrored(ep *corev1.Endpoints) bool {
	_, leader := ep.Annotations[annotationLeader]
	return ep.DeletionTimestamp == nil && ep.Labels[labelSkip] != "true" && !leader
}

// apply creates, updates and deletes slices to match want. It updates a slice if the address type
// and the ports are the same.
func (r *reconciler) apply(ctx context.Context, key, ns string, have, want []*discoveryv1.EndpointSlice) error {
	client := r.client.DiscoveryV1().EndpointSlices(ns)
	used := map[string]bool{}
	unused := map[string][]*discoveryv1.EndpointSlice{}
	for _, h := range have {
		if h.DeletionTimestamp == nil {
			ports := portsKey(h)
			unused[ports] = append(unused[ports], h)
		}
	}
	for _, w := range want {
		var match *discoveryv1.EndpointSlice
		if ports := portsKey(w); len(unused[ports]) > 0 {
			match, unused[ports] = unused[ports][0], unused[ports][1:]
		}
		var out *discoveryv1.EndpointSlice
		var err error
		switch {
		case match == nil:
			out, err = client.Create(ctx, w, metav1.CreateOptions{})
		case same(match, w):
			used[match.Name] = true
			continue
		default:
			used[match.Name] = true
			update := match.DeepCopy()
			update.Endpoints, update.Labels, update.Annotations, update.OwnerReferences = w.Endpoints, w.Labels, w.Annotations, w.OwnerReferences
			out, err = client.Update(ctx, update, metav1.UpdateOptions{})
		}
		if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
			return nil
		}
		if err != nil {
			return err
		}
		r.expectations.Wrote(key, out.ResourceVersion)
	}
	for _, h := range have {
		if used[h.Name] || h.DeletionTimestamp != nil {
			continue
		}
		err := client.Delete(ctx, h.Name, *metav1.NewPreconditionDeleteOptions(string(h.UID)))
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		r.expectations.Deleted(key, h.UID)
	}
	return nil
}

// portsKey is equal for slices with the same address type and ports.
func portsKey(s *discoveryv1.EndpointSlice) string {
	data, _ := (&discoveryv1.EndpointSlice{AddressType: s.AddressType, Ports: s.Ports}).Marshal() // plain data
	return string(data)
}

func same(a, b *discoveryv1.EndpointSlice) bool {
	return apiequality.Semantic.DeepEqual(a.Endpoints, b.Endpoints) && maps.Equal(a.Labels, b.Labels) &&
		maps.Equal(a.Annotations, b.Annotations) && apiequality.Semantic.DeepEqual(a.OwnerReferences, b.OwnerReferences)
}
