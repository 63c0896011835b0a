package garbagecollector

import (
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// node is an object that has owners or waits for its dependents. It is immutable; updates replace
// it.
type node struct {
	gvr             schema.GroupVersionResource
	namespace, name string
	uid             types.UID
	owners          []metav1.OwnerReference
	// deleting means that the object has a deletion timestamp. foreground and orphan report which
	// finalizer for its dependents it then has.
	deleting, foreground, orphan bool
}

// graph indexes nodes by the UIDs of their owners. It is safe for concurrent use.
type graph struct {
	mu         sync.Mutex
	nodes      map[types.UID]*node
	dependents map[types.UID]map[types.UID]*node
	// sizes has the bytes that the nodes of each group version take.
	sizes map[schema.GroupVersion]int
	// absent contains recently deleted owners.
	absent map[identity]bool
	order  []identity
}

// identity identifies an object, even if an aggregated server uses the UID of another one.
type identity struct {
	group string
	uid   types.UID
}

func identityOf(r metav1.OwnerReference) identity {
	return identity{schema.FromAPIVersionAndKind(r.APIVersion, r.Kind).Group, r.UID}
}

// absentLimit is the number of deleted owners to remember. For others, the collector asks the API
// server.
const absentLimit = 500

func newGraph() *graph {
	return &graph{
		nodes: map[types.UID]*node{}, dependents: map[types.UID]map[types.UID]*node{},
		sizes: map[schema.GroupVersion]int{}, absent: map[identity]bool{},
	}
}

// put updates an object in the graph and enqueues what must be reconciled: the object if its owners
// changed or if it started to wait for its dependents, in the latter case also the dependents, and
// owners that no longer have to wait for the object.
func (g *graph) put(gvr schema.GroupVersionResource, o metav1.Object, enqueue func(string)) {
	n := &node{gvr: gvr, namespace: o.GetNamespace(), name: o.GetName(), uid: o.GetUID(), deleting: o.GetDeletionTimestamp() != nil}
	if n.deleting {
		f := o.GetFinalizers()
		n.foreground = slices.Contains(f, metav1.FinalizerDeleteDependents)
		n.orphan = slices.Contains(f, metav1.FinalizerOrphanDependents)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.nodes[n.uid]
	refs := o.GetOwnerReferences()
	if len(refs) == 0 && !n.foreground && !n.orphan {
		if old != nil {
			g.unlink(old, enqueue)
		}
		return
	}
	if old != nil && slices.EqualFunc(old.owners, refs, sameRef) {
		n.owners = old.owners
		if old.gvr == gvr && old.deleting == n.deleting && old.foreground == n.foreground && old.orphan == n.orphan {
			return
		}
	} else {
		n.owners = cloneRefs(refs)
	}
	if old != nil {
		g.unlink(old, nil)
	}
	g.link(n)
	if old != nil {
		g.enqueueUnblocked(old, n, enqueue)
	}
	switch {
	case n.orphan, n.foreground:
		enqueue(string(n.uid))
		for uid := range g.dependents[n.uid] {
			enqueue(string(uid))
		}
	case !n.deleting && (old == nil || !slices.EqualFunc(old.owners, refs, sameRef)):
		enqueue(string(n.uid))
	}
}

// cloneRefs copies the references so that they do not keep the original object in memory.
func cloneRefs(refs []metav1.OwnerReference) []metav1.OwnerReference {
	out := make([]metav1.OwnerReference, len(refs))
	for i, r := range refs {
		out[i] = *r.DeepCopy()
	}
	return out
}

func sameRef(a, b metav1.OwnerReference) bool {
	return a.UID == b.UID && a.APIVersion == b.APIVersion && a.Kind == b.Kind && a.Name == b.Name && blocks(a) == blocks(b)
}

func blocks(r metav1.OwnerReference) bool {
	return ptr.Deref(r.BlockOwnerDeletion, false)
}

// enqueueUnblocked enqueues the owners that waited for old and no longer have to wait for n.
func (g *graph) enqueueUnblocked(old, n *node, enqueue func(string)) {
	blocked := map[types.UID]bool{}
	for _, r := range n.owners {
		blocked[r.UID] = blocked[r.UID] || blocks(r)
	}
	for _, r := range old.owners {
		if !blocks(r) || blocked[r.UID] {
			continue
		}
		if o := g.nodes[r.UID]; o != nil && o.foreground {
			enqueue(string(o.uid))
		}
	}
}

func (g *graph) link(n *node) {
	g.nodes[n.uid] = n
	g.sizes[n.gvr.GroupVersion()] += n.size()
	for _, r := range n.owners {
		if g.dependents[r.UID] == nil {
			g.dependents[r.UID] = map[types.UID]*node{}
		}
		g.dependents[r.UID][n.uid] = n
	}
}

// unlink removes n and, unless enqueue is nil, enqueues the owners that waited for it.
func (g *graph) unlink(n *node, enqueue func(string)) {
	delete(g.nodes, n.uid)
	gv := n.gvr.GroupVersion()
	if g.sizes[gv] -= n.size(); g.sizes[gv] == 0 {
		delete(g.sizes, gv)
	}
	for _, r := range n.owners {
		delete(g.dependents[r.UID], n.uid)
		if len(g.dependents[r.UID]) == 0 {
			delete(g.dependents, r.UID)
		}
		if o := g.nodes[r.UID]; enqueue != nil && o != nil && o.foreground {
			enqueue(string(o.uid))
		}
	}
}

// remove removes a deleted object and enqueues its dependents.
func (g *graph) remove(id identity, enqueue func(string)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.nodes[id.uid]; n != nil && n.gvr.Group == id.group {
		g.unlink(n, enqueue)
	}
	deps := g.dependents[id.uid]
	if len(deps) == 0 {
		return
	}
	g.markAbsent(id)
	for d := range deps {
		enqueue(string(d))
	}
}

func (g *graph) markAbsent(id identity) {
	if g.absent[id] || len(id.uid) > maxUIDLength {
		return
	}
	if len(g.order) >= absentLimit {
		delete(g.absent, g.order[0])
		g.order = g.order[1:]
	}
	g.absent[id] = true
	g.order = append(g.order, id)
}

func (g *graph) node(uid types.UID) *node {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.nodes[uid]
}

func (g *graph) isAbsent(id identity) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.absent[id]
}

// dependentsOf returns the owner's dependents. It ignores references from other namespaces, which
// are invalid.
func (g *graph) dependentsOf(owner *node) []*node {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make([]*node, 0, len(g.dependents[owner.uid]))
	for _, n := range g.dependents[owner.uid] {
		if owner.namespace == "" || owner.namespace == n.namespace {
			out = append(out, n)
		}
	}
	return out
}

// dependentsInOtherNamespaces returns the objects in other namespaces that refer to o as their
// owner.
func (g *graph) dependentsInOtherNamespaces(o metav1.Object) []*node {
	g.mu.Lock()
	defer g.mu.Unlock()
	if o.GetNamespace() == "" {
		return nil
	}
	var out []*node
	for _, n := range g.dependents[o.GetUID()] {
		if n.namespace != o.GetNamespace() {
			out = append(out, n)
		}
	}
	return out
}

// replaced updates the graph after a resource was listed completely. It removes objects that are
// missing from the list and enqueues objects that refer to a missing owner.
func (g *graph) replaced(gvr schema.GroupVersionResource, isKind func(metav1.OwnerReference) bool, have map[types.UID]bool, enqueue func(string)) {
	g.mu.Lock()
	var gone []types.UID
	for uid, n := range g.nodes {
		if n.gvr == gvr && !have[uid] {
			gone = append(gone, uid)
		}
		for _, r := range n.owners {
			if !have[r.UID] && isKind(r) {
				enqueue(string(uid))
			}
		}
	}
	g.mu.Unlock()
	for _, uid := range gone {
		g.remove(identity{gvr.Group, uid}, enqueue)
	}
}

// forget removes the objects of a resource that is no longer monitored. That does not mean that they
// were deleted: they may be served in another version.
func (g *graph) forget(gvr schema.GroupVersionResource, enqueue func(string)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, n := range g.nodes {
		if n.gvr == gvr {
			g.unlink(n, enqueue)
		}
	}
}

// each calls f with the UID of every node.
func (g *graph) each(f func(string)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for uid := range g.nodes {
		f(string(uid))
	}
}
