// Package serviceaddresswarning records a warning event for Services that request addresses or
// ports that belong to the cluster itself. Nodes ignore these (package proxy/service).
package serviceaddresswarning

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/internal/clusterinfo"
	"skiff/internal/informers"
	"skiff/proxy/service"
	"skiff/server/reconcile"
)

// Config contains the same ranges and ports that the nodes use.
type Config struct {
	ServiceCIDRs, ClusterCIDRs []netip.Prefix
	// ReservedPorts contains host ports that node components use.
	ReservedPorts []corev1.ContainerPort
}

// New returns the controller. Its keys are those of Services. If a node gets an address that a
// Service already requests, the event is recorded only when the Service changes.
func New(f informers.Factory, events record.EventRecorder, cfg Config) reconcile.Controller {
	services, nodes, slices := f.Services(), f.Nodes(), f.EndpointSlices()
	r := &reconciler{
		ranges:   service.Ranges{ServiceCIDRs: cfg.ServiceCIDRs, PodCIDRs: cfg.ClusterCIDRs, Ports: cfg.ReservedPorts},
		services: services.Lister(), nodes: nodes.Lister(), slices: slices.Lister(), cidrs: f.ServiceCIDRs().Lister(), events: events,
	}
	return reconcile.Controller{
		Name: "service-address", Reconciler: r,
		Sources: []reconcile.Source{reconcile.Watch(services.Informer(), func(old, now *corev1.Service, enqueue func(string)) {
			if now != nil && service.External(now) && (old == nil || !sameAddresses(old, now)) {
				enqueue(reconcile.Key(now))
			}
		})},
		Reads: []cache.SharedIndexInformer{nodes.Informer(), slices.Informer(), f.ServiceCIDRs().Informer()},
	}
}

func sameAddresses(a, b *corev1.Service) bool {
	return equality.Semantic.DeepEqual(a.Spec, b.Spec) && equality.Semantic.DeepEqual(a.Status.LoadBalancer, b.Status.LoadBalancer)
}

type reconciler struct {
	ranges   service.Ranges
	services corelisters.ServiceLister
	nodes    corelisters.NodeLister
	slices   discoverylisters.EndpointSliceLister
	cidrs    networkinglisters.ServiceCIDRLister
	events   record.EventRecorder
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(_ context.Context, key string) (reconcile.Result, error) {
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	svc, err := r.services.Services(namespace).Get(name)
	if apierrors.IsNotFound(err) {
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	nodes, err := r.nodes.List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	servers, err := r.slices.EndpointSlices(metav1.NamespaceDefault).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: "kubernetes"}))
	if err != nil {
		return reconcile.Result{}, err
	}
	cidrs, err := r.cidrs.List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	ranges := r.ranges
	ranges.Added = clusterinfo.AddedServiceCIDRs(ranges.ServiceCIDRs, cidrs)
	if refused := service.Refusals(service.Reserve(ranges, nodes, servers), svc); len(refused) > 0 {
		r.events.Event(svc, corev1.EventTypeWarning, "AddressReserved", message(refused))
	}
	return reconcile.Result{}, nil
}

// maxRefusals is the maximum number of refusals in an event.
const maxRefusals = 5

// message returns the text for a single event. Several events with the same reason would be
// aggregated.
func message(refused []service.Refusal) string {
	var texts []string
	for _, r := range refused[:min(maxRefusals, len(refused))] {
		texts = append(texts, r.String())
	}
	if more := len(refused) - maxRefusals; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(texts, "; ")
}
