package framework

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// NodeInfo is a node with the pods that are assigned to it or assumed on it. A NodeInfo in a
// Snapshot is immutable.
type NodeInfo struct {
	Node *corev1.Node
	// Pods contains the pods on the node that have not terminated.
	Pods []*PodInfo
	// PodsWithAffinity contains the pods with any pod affinity or anti-affinity terms,
	// PodsWithRequiredAntiAffinity those with required anti-affinity terms.
	PodsWithAffinity, PodsWithRequiredAntiAffinity []*PodInfo
	// Requested and NonZero are sums over Pods; see PodInfo.
	Requested, NonZero Resource
	Allocatable        Resource
	Ports              HostPorts
	// Images maps the names of the node's images to their sizes in bytes.
	Images map[string]int64
}

// SetNode replaces the node and keeps the pods.
func (n *NodeInfo) SetNode(node *corev1.Node) {
	n.Node = node
	n.Allocatable = NewResource(node.Status.Allocatable)
	n.Images = make(map[string]int64, len(node.Status.Images))
	for _, image := range node.Status.Images {
		for _, name := range image.Names {
			n.Images[name] = image.SizeBytes
		}
	}
}

// AddPod adds a pod to the node.
func (n *NodeInfo) AddPod(p *PodInfo) {
	n.Pods = append(n.Pods, p)
	if p.Terms != noTerms {
		n.PodsWithAffinity = append(n.PodsWithAffinity, p)
	}
	if len(p.Terms.AntiAffinity) > 0 {
		n.PodsWithRequiredAntiAffinity = append(n.PodsWithRequiredAntiAffinity, p)
	}
	n.Requested.add(&p.Requests, 1)
	n.NonZero.add(&p.NonZero, 1)
	n.Ports.add(p.Ports, 1)
}

// RemovePod undoes AddPod. It does nothing if the pod is not on the node.
func (n *NodeInfo) RemovePod(pod *corev1.Pod) {
	i := slices.IndexFunc(n.Pods, func(p *PodInfo) bool { return p.Pod.UID == pod.UID })
	if i < 0 {
		return
	}
	gone := n.Pods[i]
	n.Pods = slices.Delete(n.Pods, i, i+1)
	n.PodsWithAffinity = without(n.PodsWithAffinity, gone)
	n.PodsWithRequiredAntiAffinity = without(n.PodsWithRequiredAntiAffinity, gone)
	n.Requested.add(&gone.Requests, -1)
	n.NonZero.add(&gone.NonZero, -1)
	n.Ports.add(gone.Ports, -1)
}

func without(pods []*PodInfo, gone *PodInfo) []*PodInfo {
	if i := slices.Index(pods, gone); i >= 0 {
		return slices.Delete(pods, i, i+1)
	}
	return pods
}

// Clone returns a copy that shares only data that is never changed in place.
func (n *NodeInfo) Clone() *NodeInfo {
	c := *n
	c.Pods = slices.Clone(n.Pods)
	c.PodsWithAffinity = slices.Clone(n.PodsWithAffinity)
	c.PodsWithRequiredAntiAffinity = slices.Clone(n.PodsWithRequiredAntiAffinity)
	c.Ports = n.Ports.clone()
	c.Requested.Scalar = maps.Clone(n.Requested.Scalar)
	c.NonZero.Scalar = maps.Clone(n.NonZero.Scalar)
	return &c
}

// Snapshot is a view of the cluster that does not change during a scheduling cycle. Plugins may keep
// its NodeInfos, but not the Snapshot or its lists, after Score.
type Snapshot struct {
	// Nodes is sorted by name.
	Nodes []*NodeInfo
	// NodesWithAffinity and NodesWithRequiredAntiAffinity are the nodes with such pods, so that
	// plugins can skip the others.
	NodesWithAffinity, NodesWithRequiredAntiAffinity []*NodeInfo
	// ImageNodes maps each image name to the number of nodes that have the image.
	ImageNodes map[string]int
}

// NewSnapshot returns a Snapshot of nodes, which must be sorted by name.
func NewSnapshot(nodes []*NodeInfo, images map[string]int) *Snapshot {
	s := &Snapshot{Nodes: nodes, ImageNodes: images}
	for _, n := range s.Nodes {
		if len(n.PodsWithAffinity) > 0 {
			s.NodesWithAffinity = append(s.NodesWithAffinity, n)
		}
		if len(n.PodsWithRequiredAntiAffinity) > 0 {
			s.NodesWithRequiredAntiAffinity = append(s.NodesWithRequiredAntiAffinity, n)
		}
	}
	return s
}

// With returns a copy of the snapshot in which the changed nodes replace those of the same names.
// All of them must exist in s.
func (s *Snapshot) With(changed []*NodeInfo, images map[string]int) *Snapshot {
	next := *s
	next.Nodes, next.NodesWithAffinity = slices.Clone(s.Nodes), slices.Clone(s.NodesWithAffinity)
	next.NodesWithRequiredAntiAffinity = slices.Clone(s.NodesWithRequiredAntiAffinity)
	next.Update(changed, images)
	return &next
}

// Update is like With, but modifies s.
func (s *Snapshot) Update(changed []*NodeInfo, images map[string]int) {
	s.ImageNodes = images
	for _, n := range changed {
		s.Nodes = replaceNode(s.Nodes, n, true)
		s.NodesWithAffinity = replaceNode(s.NodesWithAffinity, n, len(n.PodsWithAffinity) > 0)
		s.NodesWithRequiredAntiAffinity = replaceNode(s.NodesWithRequiredAntiAffinity, n, len(n.PodsWithRequiredAntiAffinity) > 0)
	}
}

// replaceNode removes the node with n's name from a sorted list, and inserts n if it belongs there.
func replaceNode(nodes []*NodeInfo, n *NodeInfo, belongs bool) []*NodeInfo {
	switch i, found := findNode(nodes, n.Node.Name); {
	case found && belongs:
		nodes[i] = n
	case found:
		return slices.Delete(nodes, i, i+1)
	case belongs:
		return slices.Insert(nodes, i, n)
	}
	return nodes
}

// Node returns the node with this name, or nil if there is none.
func (s *Snapshot) Node(name string) *NodeInfo {
	if i, ok := findNode(s.Nodes, name); ok {
		return s.Nodes[i]
	}
	return nil
}

func findNode(nodes []*NodeInfo, name string) (int, bool) {
	return slices.BinarySearchFunc(nodes, name, func(n *NodeInfo, name string) int { return strings.Compare(n.Node.Name, name) })
}
