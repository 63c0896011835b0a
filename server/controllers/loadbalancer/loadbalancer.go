// Package loadbalancer gives addresses to Services of type LoadBalancer: those of the nodes, or addresses
// from pools, which nodes announce (package proxy/lb).
//
// Each pass plans all load balancers from the objects alone, and writes the statuses that differ. A
// service keeps the addresses and ports that its status shows. A condition says where they come from,
// which nodes need to know, and what is missing; a warning event is recorded when that changes.
package loadbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/informers"
	"skiff/proxy/service"
	"skiff/server/controllers/reconcile"
)

// Config configures the controller.
type Config struct {
	// Disabled leaves all services to other programs. The controller then only removes what it has
	// written before.
	Disabled bool
	Pools    Pools
}

// HasPools reports whether services get addresses from a pool unless they ask for something else.
func (c Config) HasPools() bool { return !c.Disabled && c.Pools.has(DefaultPool) }

func (c Config) handles(svc *corev1.Service) bool {
	return !c.Disabled && svc.Spec.Type == corev1.ServiceTypeLoadBalancer && svc.Spec.LoadBalancerClass == nil && !service.Ignored(svc)
}

// New returns a placeholder that starts the controller when the first service needs it. ranges are those
// that the nodes use.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, c clock.PassiveClock, cfg Config, ranges service.Ranges) reconcile.Controller {
	const name = "service-lb"
	services, nodes, endpoints, pods := f.Services().Informer(), f.Nodes().Informer(), f.EndpointSlices().Informer(), f.Pods().Informer()
	build := func() ([]reconcile.Controller, error) {
		r := &reconciler{
			client: client, events: events, clock: c, cfg: cfg, ranges: ranges,
			services: services, pods: pods, nodes: f.Nodes().Lister(), slices: f.EndpointSlices().Lister(),
		}
		return []reconcile.Controller{{Name: name, Reconciler: r, Sources: []reconcile.Source{
			reconcile.Watch(services, on(serviceMatters)), reconcile.Watch(nodes, on(nodeMatters)),
			reconcile.Watch(endpoints, on(r.sliceMatters)), reconcile.Watch(pods, on(podMatters)),
		}}}, r.addIndexes()
	}
	needed := func(_, svc *corev1.Service) bool {
		return svc != nil && (cfg.handles(svc) || service.SourceOf(svc) != "")
	}
	return reconcile.Controller{Name: name, Lazy: reconcile.NewLazy(build), Sources: []reconcile.Source{reconcile.Watch(services, on(needed))}}
}

type reconciler struct {
	client kubernetes.Interface
	events record.EventRecorder
	clock  clock.PassiveClock
	cfg    Config
	ranges service.Ranges

	services, pods cache.SharedIndexInformer
	nodes          corelisters.NodeLister
	slices         discoverylisters.EndpointSliceLister
	// written are the results of writes that the cache may not have yet. Without them, an address could be
	// assigned twice.
	written map[types.UID]*corev1.Service
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	var balancers []*balancer
	var foreign []*corev1.Service
	var errs []error
	for _, svc := range r.list() {
		switch {
		case r.cfg.handles(svc):
			balancers = append(balancers, &balancer{svc: svc})
		case service.SourceOf(svc) != "":
			errs = append(errs, r.write(ctx, svc, withoutBalancer(svc)))
		default:
			foreign = append(foreign, svc)
		}
	}
	if err := r.plan(balancers, foreign); err != nil {
		return reconcile.Result{}, err
	}
	for _, b := range balancers {
		errs = append(errs, r.write(ctx, b.svc, b.status(r.clock.Now())))
	}
	return reconcile.Result{}, errors.Join(errs...)
}

// list returns the newest known versions of the services with load balancers, the oldest first.
func (r *reconciler) list() []*corev1.Service {
	list, ahead := reconcile.ByIndex[corev1.Service](r.services, byBalancer, everything), map[types.UID]*corev1.Service{}
	for i, cached := range list {
		if w := r.written[cached.UID]; w != nil {
			if order, err := resourceversion.CompareResourceVersion(w.ResourceVersion, cached.ResourceVersion); err == nil && order > 0 {
				list[i], ahead[w.UID] = w, w
			}
		}
	}
	r.written = ahead
	slices.SortFunc(list, byAge)
	return list
}

func byAge[T metav1.Object](a, b T) int {
	return cmp.Or(
		a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
		strings.Compare(a.GetNamespace(), b.GetNamespace()), strings.Compare(a.GetName(), b.GetName()),
	)
}

// plan decides on the addresses and ports of the balancers.
func (r *reconciler) plan(balancers []*balancer, foreign []*corev1.Service) error {
	nodes, err := r.nodes.List(labels.Everything())
	if err != nil {
		return err
	}
	servers, err := r.slices.EndpointSlices(metav1.NamespaceDefault).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: "kubernetes"}))
	if err != nil {
		return err
	}
	var onNodes, inPools []*balancer
	for _, b := range balancers {
		switch b.request, err = requestOf(b.svc, r.cfg.Pools); {
		case err != nil:
			b.complain(reasonInvalidRequest, "%v", err)
		case b.pool == nodesPool:
			onNodes = append(onNodes, b)
		default:
			inPools = append(inPools, b)
		}
	}
	reserved := service.Reserve(r.ranges, nodes, servers)
	assignPoolAddresses(inPools, foreign, r.cfg.Pools, reserved)
	return r.assignNodeAddresses(onNodes, foreign, r.hostsOf(nodes), reserved)
}

// write changes a service's status if it differs, and records events about what is new.
func (r *reconciler) write(ctx context.Context, old *corev1.Service, status *corev1.ServiceStatus) error {
	if equality.Semantic.DeepEqual(&old.Status, status) {
		return nil
	}
	svc := old.DeepCopy()
	svc.Status = *status
	svc, err := r.client.CoreV1().Services(svc.Namespace).UpdateStatus(ctx, svc, metav1.UpdateOptions{})
	if err != nil {
		return reconcile.IgnoreNotFound(fmt.Errorf("update the status of service %s: %w", reconcile.Key(old), err))
	}
	r.written[svc.UID] = svc
	now := conditionOf(svc)
	// Having no nodes is normal while pods start.
	if message := grant.WithoutKeeping(now.Message); message != "" && message != grant.WithoutKeeping(conditionOf(old).Message) && now.Reason != reasonNoNodes {
		r.events.Event(svc, corev1.EventTypeWarning, now.Reason, message)
	}
	if service.SourceOf(svc) == service.PoolAddresses {
		for _, a := range addressesOf(&svc.Status) {
			if !slices.Contains(addressesOf(&old.Status), a) {
				r.events.Eventf(svc, corev1.EventTypeNormal, reasonAssigned, "assigned %s from the pool %q", a, r.cfg.Pools.of(a))
			}
		}
	}
	return nil
}
