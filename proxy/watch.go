package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/chans"
	"skiff/internal/kube/grant"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/ingressconfig"
	"skiff/proxy/service"
)

// bySliceService is the name of the index of endpoint slices by service.
const bySliceService = "proxy-service"

// serviceOf returns the key of a slice's service, "" if there is none.
func serviceOf(o any) string {
	slice, ok := o.(*discoveryv1.EndpointSlice)
	if !ok || slice.Labels[discoveryv1.LabelServiceName] == "" {
		return ""
	}
	return slice.Namespace + "/" + slice.Labels[discoveryv1.LabelServiceName]
}

// watch starts to mark changed services as dirty. It returns after all existing services were
// marked.
func (p *proxier) watch(ctx context.Context) (stop func(), err error) {
	var stops []func()
	stop = func() {
		for _, s := range stops {
			s()
		}
	}
	var synced []cache.DoneChecker
	for _, w := range []struct {
		what     string
		informer cache.SharedIndexInformer
		handler  cache.ResourceEventHandler
	}{
		{"services", p.services, handler(p.serviceChanged)},
		{"endpoint slices", p.slices, handler(p.sliceChanged)},
		{"nodes", p.nodes, handler(p.nodeChanged)},
	} {
		registration, err := w.informer.AddEventHandler(w.handler)
		if err != nil {
			stop()
			return nil, fmt.Errorf("watch %s: %w", w.what, err)
		}
		stops = append(stops, func() { _ = w.informer.RemoveEventHandler(registration) })
		synced = append(synced, registration.HasSyncedChecker())
	}
	if !cache.WaitFor(ctx, "", synced...) {
		stop()
		return nil, ctx.Err()
	}
	return stop, nil
}

// handler returns an event handler that calls changed with the old and the new object. old is nil
// for a new object, and now for a deleted one.
func handler[T any](changed func(old, now *T)) cache.ResourceEventHandlerFuncs {
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { changed(nil, o.(*T)) },
		UpdateFunc: func(old, o any) { changed(old.(*T), o.(*T)) },
		DeleteFunc: func(o any) {
			if old, ok := informers.Deleted[*T](o); ok {
				changed(old, nil)
			}
		},
	}
}

func (p *proxier) serviceChanged(old, now *corev1.Service) {
	for _, svc := range []*corev1.Service{old, now} {
		if svc != nil {
			p.mark(svc.Namespace + "/" + svc.Name)
		}
	}
}

// sliceChanged marks the slice's service as dirty. If the slice has moved to another service, it
// marks both.
func (p *proxier) sliceChanged(old, now *discoveryv1.EndpointSlice) {
	if p.onSlice != nil {
		p.onSlice(old, now)
	}
	if due, ok := triggerTime(old, now); ok {
		p.mu.Lock()
		p.triggerTimes = append(p.triggerTimes, due)
		p.mu.Unlock()
	}
	for _, slice := range []*discoveryv1.EndpointSlice{old, now} {
		if slice != nil {
			if serviceOf(slice) == apiServers {
				p.addressesChanged()
			}
			p.mark(serviceOf(slice))
		}
	}
}

// started is when this process started. Earlier changes are not included in metrics.
var started = time.Now()

// triggerTime returns the time of the change that caused the change of a slice, as recorded by the
// endpoint slice controller.
func triggerTime(old, now *discoveryv1.EndpointSlice) (time.Time, bool) {
	if now == nil {
		return time.Time{}, false
	}
	text := now.Annotations[corev1.EndpointsLastChangeTriggerTime]
	if old != nil && old.Annotations[corev1.EndpointsLastChangeTriggerTime] == text {
		return time.Time{}, false
	}
	due, err := time.Parse(time.RFC3339Nano, text)
	return due, err == nil && due.After(started)
}

// toBeDeleted is the taint that the cluster autoscaler adds to a node before it removes it.
const toBeDeleted = "ToBeDeletedByClusterAutoscaler"

// nodeChanged handles changes of the addresses of all nodes, and of this node's zone and pending
// removal.
func (p *proxier) nodeChanged(old, now *corev1.Node) {
	if old == nil || now == nil || !slices.Equal(old.Status.Addresses, now.Status.Addresses) || !slices.Equal(old.Spec.PodCIDRs, now.Spec.PodCIDRs) {
		p.addressesChanged()
	}
	leaving := now == nil || now.DeletionTimestamp != nil ||
		slices.ContainsFunc(now.Spec.Taints, func(t corev1.Taint) bool { return t.Key == toBeDeleted })
	now = cmp.Or(now, old)
	if now.Name != p.currentNode().Name {
		return
	}
	p.health.SetLeaving(leaving)
	if zone := now.Labels[corev1.LabelTopologyZone]; zone != p.currentNode().Zone {
		p.setNode(func(n *service.Node) { n.Zone = zone })
	}
}

// updateProxySource follows the address blocks of this node's pods.
func (p *proxier) updateProxySource() error {
	o, exists, _ := p.nodes.GetIndexer().GetByKey(p.currentNode().Name) // never fails
	if !exists || p.setProxySource == nil {
		return nil
	}
	return p.setProxySource(ingressconfig.ProxySources(o.(*corev1.Node)))
}

// setNodeIPs changes the node's addresses.
func (p *proxier) setNodeIPs(ips []netip.Addr) {
	p.setNode(func(n *service.Node) { n.IPs = ips })
}

// setHost changes what load balancers can use of the node.
func (p *proxier) setHost(host service.Host) {
	p.mu.Lock()
	p.node.Host = host
	p.mu.Unlock()
	for _, o := range p.services.GetIndexer().List() {
		if svc := o.(*corev1.Service); service.SourceOf(svc) == service.NodeAddresses || len(grant.WholeAddresses(svc)) > 0 {
			p.mark(svc.Namespace + "/" + svc.Name)
		}
	}
}

// setNode changes the properties of the node, and marks all services as dirty.
func (p *proxier) setNode(change func(*service.Node)) {
	p.mu.Lock()
	change(&p.node)
	p.mu.Unlock()
	for _, key := range p.services.GetIndexer().ListKeys() {
		p.mark(key)
	}
}

func (p *proxier) currentNode() service.Node {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.node
}

// mark marks a service (namespace/name) as dirty.
func (p *proxier) mark(key string) {
	if key == "" {
		return
	}
	p.mu.Lock()
	p.dirty[key] = true
	p.mu.Unlock()
	p.health.Queued()
	p.metrics.changeSeen()
	chans.Notify(p.wake)
}
