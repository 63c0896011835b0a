// Package serviceaddresswarning records a warning event for Services that request addresses or
// ports that they are not granted (package grant), or that belong to the cluster itself. Nodes
// ignore these (package proxy/service).
package serviceaddresswarning

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/clusterinfo"
	"skiff/proxy/service"
	"skiff/server/controllers/reconcile"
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
	services, nodes, endpoints := f.Services(), f.Nodes(), f.EndpointSlices()
	r := &reconciler{
		ranges:   service.Ranges{ServiceCIDRs: cfg.ServiceCIDRs, PodCIDRs: cfg.ClusterCIDRs, Ports: cfg.ReservedPorts},
		services: services.Lister(), nodes: nodes.Lister(), slices: endpoints.Lister(), cidrs: f.ServiceCIDRs().Lister(), events: events,
	}
	return reconcile.Controller{
		Name: "service-address", Reconciler: r,
		Sources: []reconcile.Source{reconcile.Watch(services.Informer(), func(old, now *corev1.Service, enqueue func(string)) {
			if now != nil && service.External(now) && (old == nil || !sameAddresses(old, now)) {
				enqueue(reconcile.Key(now))
			}
		}), reconcile.Watch(nodes.Informer(), r.nodeChanged)},
		Reads: []cache.SharedIndexInformer{endpoints.Informer(), f.ServiceCIDRs().Informer()},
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
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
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
	for i := range svc.Status.LoadBalancer.Ingress {
		if entry := &svc.Status.LoadBalancer.Ingress[i]; grant.Withheld(entry) {
			r.events.Eventf(svc, corev1.EventTypeWarning, "AddressNotGranted",
				"status.loadBalancer.ingress: nodes do not forward %s, because it was written without permission to update services/status in all namespaces", entry.IP)
			break
		}
	}
	for _, n := range nodes {
		if port, ok := portInUse(n, svc); ok {
			r.events.Eventf(svc, corev1.EventTypeWarning, "PortInUse", "port %s has no effect on the node %s: %s", port, n.Name, grant.OnNode(port.Number, true))
			break
		}
	}
	return reconcile.Result{}, nil
}

// nodeChanged finds the services that a node has begun to refuse a port.
func (r *reconciler) nodeChanged(old, now *corev1.Node, enqueue func(string)) {
	if old == nil || now == nil || old.Annotations[service.AnnotationPortsInUse] == now.Annotations[service.AnnotationPortsInUse] {
		return
	}
	services, _ := r.services.List(labels.Everything()) // a cache does not fail
	for _, svc := range services {
		if port, ok := portInUse(now, svc); ok {
			if before, _ := portInUse(old, svc); before != port {
				enqueue(reconcile.Key(svc))
			}
		}
	}
}

// portInUse returns a port that a service asks for on a node's address, and that a program there listens on. Skiff's
// own load balancer reports its ports itself.
func portInUse(n *corev1.Node, svc *corev1.Service) (service.Port, bool) {
	if slices.ContainsFunc(grant.WholeAddresses(svc), func(a netip.Addr) bool { return nodeutil.HasAddress(n, a) }) {
		inUse := service.PortsInUse(n)
		for _, p := range svc.Spec.Ports {
			if port := service.PortOf(p.Protocol, p.Port); slices.Contains(inUse, port) {
				return port, true
			}
		}
	}
	return service.Port{}, false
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
