package proxy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/internal/chans"
	"skiff/proxy/service"
)

// apiServers is the service (namespace/name) whose endpoints are the API servers.
const apiServers = "default/kubernetes"

// addressesChanged makes the proxier compute the reserved frontends again before it applies the
// next change.
func (p *proxier) addressesChanged() {
	p.mu.Lock()
	p.reservedStale = true
	p.mu.Unlock()
	chans.Notify(p.wake)
}

// setAddedRanges changes the added service ranges, and the box's networks that overlap them.
func (p *proxier) setAddedRanges(added, networks []netip.Prefix) {
	p.mu.Lock()
	same := slices.Equal(p.ranges.Added, added) && slices.Equal(p.ranges.Networks, networks)
	p.ranges.Added, p.ranges.Networks = added, networks
	p.mu.Unlock()
	if !same {
		p.addressesChanged()
	}
}

// updateReserved updates the reserved frontends after addresses of nodes or API servers have
// changed, or the added ranges. It marks the services as dirty that may gain or lose frontends.
func (p *proxier) updateReserved() {
	p.mu.Lock()
	moved, ranges := p.reservedStale, p.ranges
	p.reservedStale = false
	p.mu.Unlock()
	if !moved {
		return
	}
	var nodes []*corev1.Node
	for _, o := range p.nodes.GetIndexer().List() {
		nodes = append(nodes, o.(*corev1.Node))
	}
	reserved := service.Reserve(ranges, nodes, p.slicesOf(apiServers))
	before := p.currentNode().Reserved
	if reserved.Equal(before) {
		return
	}
	newRanges := !reserved.SameRanges(before)
	if newRanges && p.onAddedRanges != nil {
		p.onAddedRanges(ranges.Added, reserved.Exclusive())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node.Reserved = reserved
	for _, o := range p.services.GetIndexer().List() {
		if svc := o.(*corev1.Service); newRanges || service.External(svc) {
			p.dirty[svc.Namespace+"/"+svc.Name] = true
		}
	}
}

// slicesOf returns the endpoint slices of a service (namespace/name).
func (p *proxier) slicesOf(key string) []*discoveryv1.EndpointSlice {
	objects, err := p.slices.GetIndexer().ByIndex(bySliceService, key)
	if err != nil {
		return nil // impossible, because the index exists
	}
	list := make([]*discoveryv1.EndpointSlice, len(objects))
	for i, o := range objects {
		list[i] = o.(*discoveryv1.EndpointSlice)
	}
	return list
}

// byAge returns the keys of all services, the oldest first. If two services claim an address, the
// older one gets it, consistently on all nodes.
func (p *proxier) byAge() []string {
	services := p.services.GetIndexer().List()
	slices.SortFunc(services, func(a, b any) int {
		one, other := a.(*corev1.Service), b.(*corev1.Service)
		return cmp.Or(
			one.CreationTimestamp.Compare(other.CreationTimestamp.Time),
			strings.Compare(one.Namespace, other.Namespace), strings.Compare(one.Name, other.Name),
		)
	})
	keys := make([]string, len(services))
	for i, o := range services {
		keys[i] = o.(*corev1.Service).Namespace + "/" + o.(*corev1.Service).Name
	}
	return keys
}
