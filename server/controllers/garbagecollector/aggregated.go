package garbagecollector

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Aggregated API servers are not trusted. Unlike the store, they can make up any number of objects,
// with the UIDs of others.
const (
	// maxAggregatedSize limits the bytes of one list, and those of a group version in the graph.
	maxAggregatedSize = 16 << 20
	// pageSize is added to the size of each page, so that empty ones end too.
	pageSize = 16 << 10
	// maxAggregatedResources limits the monitors of a group version.
	maxAggregatedResources = 100
	maxUIDLength           = 128
)

func (m *monitor) isAggregated() bool { return m.c.Aggregated(m.res.gvr.GroupVersion()) }

// list reads a page. The reflector keeps all pages until it has the last one.
func (m *monitor) list(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	page, err := m.c.Metadata.Resource(m.res.gvr).List(ctx, o)
	if err != nil || !m.isAggregated() {
		return page, err
	}
	if o.Continue == "" {
		m.listed.Store(0)
	}
	if m.listed.Add(int64(pageSize+page.Size()+len(page.Items)*objectOverhead)) > maxAggregatedSize {
		return nil, fmt.Errorf("the list is larger than %d MiB", maxAggregatedSize>>20)
	}
	return page, nil
}

// put passes a new or changed object to the graph, unless an aggregated server must not have it there.
func (m *monitor) put(o metav1.Object) {
	if m.isAggregated() && !m.c.graph.hasRoom(m.res.gvr, o) {
		m.warn.Do(func() {
			m.c.Logger.Warn("ignoring objects of an aggregated API server, because they are too many or their UIDs are invalid", "resource", m.res.gvr.String())
		})
		return
	}
	m.c.changed(m.res.gvr, nil, o, m.enqueue)
}

// hasRoom reports whether the graph can take an object of an aggregated server.
func (g *graph) hasRoom(gvr schema.GroupVersionResource, o metav1.Object) bool {
	n := node{namespace: o.GetNamespace(), name: o.GetName(), owners: o.GetOwnerReferences()}
	g.mu.Lock()
	defer g.mu.Unlock()
	size := g.sizes[gvr.GroupVersion()] + n.size()
	if old := g.nodes[o.GetUID()]; old != nil && old.gvr.Group != gvr.Group {
		return false
	} else if old != nil && old.gvr.Version == gvr.Version {
		size -= old.size()
	}
	return size <= maxAggregatedSize && len(o.GetUID()) <= maxUIDLength
}

// objectOverhead is about what an object or a reference takes in memory without its strings.
const objectOverhead = 256

// size returns about how many bytes the node takes.
func (n *node) size() int {
	size := objectOverhead + len(n.namespace) + len(n.name)
	for _, r := range n.owners {
		size += objectOverhead + len(r.APIVersion) + len(r.Kind) + len(r.Name) + len(r.UID)
	}
	return size
}

// mayOrphan reports whether owner may be removed from the references of d. An aggregated server's object
// must be of the group that they name.
func (c *collector) mayOrphan(owner, d *node) bool {
	return !c.Aggregated(owner.gvr.GroupVersion()) ||
		slices.ContainsFunc(d.owners, func(r metav1.OwnerReference) bool { return identityOf(r) == identity{owner.gvr.Group, owner.uid} })
}
