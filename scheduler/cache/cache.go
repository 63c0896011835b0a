// Package cache holds the scheduler's view of the nodes and the pods on them, including pods that
// the scheduler has assigned but the API does not show yet. Snapshot returns a consistent view and
// copies only what changed since the previous one.
package cache

import (
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/scheduler/framework"
)

// Cache holds nodes and pods. It is safe for concurrent use.
type Cache struct {
	mu    sync.Mutex
	nodes map[string]*entry
	// pods maps each pod to the node that it is accounted for on.
	pods map[types.UID]podState
	// images maps each image to the number of nodes that have it.
	images map[string]int

	last *framework.Snapshot
	// released means that nobody uses last any more.
	released bool
	// changed contains the nodes that changed since the last snapshot.
	changed       map[string]bool
	namesChanged  bool
	imagesChanged bool
}

// entry is a node. info.Node is nil if only pods on the node are known.
type entry struct {
	info *framework.NodeInfo
	// shared means that the last snapshot uses info, so it must be copied before a change.
	shared bool
}

type podState struct {
	node string
	info *framework.PodInfo
	// assumed means that the API does not show the pod on this node yet.
	assumed bool
}

// New returns an empty Cache.
func New() *Cache {
	return &Cache{
		nodes: map[string]*entry{}, pods: map[types.UID]podState{}, images: map[string]int{}, changed: map[string]bool{},
		last: framework.NewSnapshot(nil, map[string]int{}),
	}
}

// mutable returns the node's info for modification and creates it if necessary.
func (c *Cache) mutable(node string) *framework.NodeInfo {
	c.changed[node] = true
	e := c.nodes[node]
	switch {
	case e == nil:
		e = &entry{info: &framework.NodeInfo{}}
		c.nodes[node] = e
	case e.shared:
		e.info, e.shared = e.info.Clone(), false
	}
	return e.info
}

// SetNode adds or replaces a node.
func (c *Cache) SetNode(node *corev1.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info := c.mutable(node.Name)
	if info.Node == nil {
		c.namesChanged = true
	}
	c.countImages(info, -1)
	info.SetNode(node)
	c.countImages(info, 1)
}

// RemoveNode removes a node. Its pods stay accounted for until they are removed, so that a node
// that returns is not overcommitted.
func (c *Cache) RemoveNode(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info := c.mutable(name)
	c.countImages(info, -1)
	info.Node, info.Images, info.Allocatable = nil, nil, framework.Resource{}
	c.namesChanged = true
	c.dropIfEmpty(name)
}

func (c *Cache) dropIfEmpty(name string) {
	if info := c.nodes[name].info; info.Node == nil && len(info.Pods) == 0 {
		delete(c.nodes, name)
	}
}

func (c *Cache) countImages(info *framework.NodeInfo, by int) {
	for image := range info.Images {
		if c.images[image] += by; c.images[image] == 0 {
			delete(c.images, image)
		}
		c.imagesChanged = true
	}
}

// SetPod adds or updates a pod on its spec.nodeName.
func (c *Cache) SetPod(pod *corev1.Pod) { c.place(framework.NewPodInfo(pod), pod.Spec.NodeName, false) }

// AssumePod adds a pod to the node that was chosen for it.
func (c *Cache) AssumePod(info *framework.PodInfo, node string) { c.place(info, node, true) }

func (c *Cache) place(info *framework.PodInfo, node string, assumed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(info.Pod)
	c.mutable(node).AddPod(info)
	c.pods[info.Pod.UID] = podState{node, info, assumed}
}

// ForgetPod undoes AssumePod, unless the API has shown the pod on a node in the meantime.
func (c *Cache) ForgetPod(pod *corev1.Pod) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pods[pod.UID].assumed {
		c.remove(pod)
	}
}

// RemovePod removes a pod that terminated or was deleted.
func (c *Cache) RemovePod(pod *corev1.Pod) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(pod)
}

// HasPod reports whether the pod is accounted for on a node.
func (c *Cache) HasPod(uid types.UID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.pods[uid]
	return ok
}

func (c *Cache) remove(pod *corev1.Pod) {
	p, ok := c.pods[pod.UID]
	if !ok {
		return
	}
	c.mutable(p.node).RemovePod(pod)
	delete(c.pods, pod.UID)
	c.dropIfEmpty(p.node)
}

// Snapshot returns the existing nodes with their pods. The snapshot does not change until Release
// is called.
func (c *Cache) Snapshot() *framework.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	images := c.last.ImageNodes
	if c.imagesChanged {
		images = maps.Clone(c.images)
	}
	switch {
	case c.namesChanged:
		c.last = framework.NewSnapshot(c.sorted(), images)
	case len(c.changed) > 0 && c.released:
		c.last.Update(c.updated(), images)
	case len(c.changed) > 0:
		c.last = c.last.With(c.updated(), images)
	}
	c.changed = map[string]bool{} // a cleared map would be as slow as it was at its largest
	c.namesChanged, c.imagesChanged, c.released = false, false, false
	return c.last
}

// Release declares that no snapshot is in use any more. Then the next one takes over the list of
// nodes instead of copying it. NodeInfos never change.
func (c *Cache) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.released = true
}

func (c *Cache) sorted() []*framework.NodeInfo {
	list := make([]*framework.NodeInfo, 0, len(c.nodes))
	for _, e := range c.nodes {
		if e.info.Node != nil {
			e.shared = true
			list = append(list, e.info)
		}
	}
	slices.SortFunc(list, func(a, b *framework.NodeInfo) int { return strings.Compare(a.Node.Name, b.Node.Name) })
	return list
}

// updated returns the changed nodes that still exist.
func (c *Cache) updated() (list []*framework.NodeInfo) {
	for name := range c.changed {
		if e := c.nodes[name]; e != nil && e.info.Node != nil {
			e.shared = true
			list = append(list, e.info)
		}
	}
	return list
}
