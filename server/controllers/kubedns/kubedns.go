// Package kubedns maintains the service kube-system/kube-dns, where tools and users expect the
// cluster's DNS. The service has no pods. Each node answers DNS queries to its address itself
// (package proxy/dns), even if the service does not exist.
//
// The service's only endpoint is its own address. A label makes other service proxies ignore it,
// because they would reject traffic to a service without endpoints.
package kubedns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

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
	"skiff/internal/texts"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/services"
)

// Namespace and Name identify the service.
const (
	Namespace = metav1.NamespaceSystem
	Name      = "kube-dns"
)

const key = Namespace + "/" + Name

// New returns the controller. addresses are the DNS addresses, at most one per IP family. If there
// are none, Skiff does not manage the cluster's DNS, and the controller deletes the service if
// Skiff created it.
func New(client kubernetes.Interface, f informers.Factory, addresses []netip.Addr) reconcile.Controller {
	svc, slice := f.Services(), f.EndpointSlices()
	r := &reconciler{client: client, addresses: addresses, services: svc.Lister(), slices: slice.Lister()}
	c := reconcile.Controller{
		Name: "kube-dns-service", Reconciler: r, Keys: []string{key},
		Sources: []reconcile.Source{reconcile.ForOne(svc.Informer(), key)},
		Reads:   []cache.SharedIndexInformer{slice.Informer()},
	}
	for _, a := range addresses {
		c.Sources = append(c.Sources, reconcile.ForOne(slice.Informer(), Namespace+"/"+sliceName(a)))
	}
	return c
}

type reconciler struct {
	client    kubernetes.Interface
	addresses []netip.Addr
	services  corelisters.ServiceLister
	slices    discoverylisters.EndpointSliceLister
}

// Reconcile implements reconcile.Reconciler. It checks all objects, regardless of the change.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	if err := r.service(ctx); err != nil {
		return reconcile.Result{}, fmt.Errorf("update service %s: %w", key, err)
	}
	for _, a := range r.addresses {
		if err := services.EnsureSlice(ctx, r.client, r.slices, slice(a)); err != nil {
			return reconcile.Result{}, fmt.Errorf("publish the endpoint of %s: %w", key, err)
		}
	}
	return reconcile.Result{}, r.removeSlices(ctx)
}

func (r *reconciler) service(ctx context.Context) error {
	have, err := r.services.Services(Namespace).Get(Name)
	switch {
	case apierrors.IsNotFound(err):
		return r.create(ctx)
	case err != nil:
		return err
	case len(r.addresses) == 0:
		if have.Labels[labelManagedBy] != managedBy || len(have.Spec.Selector) > 0 {
			return nil // belongs to the user's own DNS
		}
		return r.remove(ctx, have)
	case !slices.Equal(have.Spec.ClusterIPs, texts.Of(r.addresses)): // the field is immutable
		if err := r.remove(ctx, have); err != nil {
			return err
		}
		return r.create(ctx)
	}
	return r.update(ctx, have)
}

func (r *reconciler) create(ctx context.Context) error {
	if len(r.addresses) == 0 {
		return nil
	}
	if err := services.Create(ctx, r.client, service(r.addresses)); err != nil {
		return errors.Join(err, r.addressHolder())
	}
	return nil
}

// addressHolder returns an error that names the service that uses one of the DNS addresses.
func (r *reconciler) addressHolder() error {
	all, err := r.services.List(labels.Everything())
	if err != nil {
		return err
	}
	for _, s := range all {
		for _, ip := range texts.Of(r.addresses) {
			if slices.Contains(s.Spec.ClusterIPs, ip) {
				return fmt.Errorf("service %s/%s uses the address %s: recreate it with another address, or configure another address for the cluster DNS (cluster-dns)", s.Namespace, s.Name, ip)
			}
		}
	}
	return nil
}

func (r *reconciler) remove(ctx context.Context, have *corev1.Service) error {
	err := r.client.CoreV1().Services(Namespace).Delete(ctx, Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(have.UID))})
	return reconcile.IgnoreNotFound(err)
}

// update corrects the labels, ports and selector of an existing service. Other fields, such as its
// type, are left to the user.
func (r *reconciler) update(ctx context.Context, have *corev1.Service) error {
	change := have.DeepCopy()
	services.AddLabels(change, wellKnown)
	change.Spec.Selector = nil
	for _, p := range ports() {
		if !slices.ContainsFunc(have.Spec.Ports, func(h corev1.ServicePort) bool {
			return h.Name == p.Name && h.Port == p.Port && h.Protocol == p.Protocol && h.TargetPort == p.TargetPort
		}) {
			change.Spec.Ports = ports()
		}
	}
	if apiequality.Semantic.DeepEqual(have, change) {
		return nil
	}
	_, err := r.client.CoreV1().Services(Namespace).Update(ctx, change, metav1.UpdateOptions{})
	return err
}

// removeSlices deletes slices for addresses of an earlier configuration.
func (r *reconciler) removeSlices(ctx context.Context) error {
	ours := labels.Set{discoveryv1.LabelServiceName: Name, discoveryv1.LabelManagedBy: managedBy}
	list, err := r.slices.EndpointSlices(Namespace).List(ours.AsSelector())
	if err != nil {
		return err
	}
	for _, s := range list {
		if slices.ContainsFunc(r.addresses, func(a netip.Addr) bool { return sliceName(a) == s.Name }) {
			continue
		}
		if err := r.client.DiscoveryV1().EndpointSlices(Namespace).Delete(ctx, s.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
