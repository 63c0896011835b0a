package nodelifecycle

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
)

// zoneState determines whether pods are evicted from unready nodes. If many nodes are unready at
// once, the cause is probably the network or this server, so the pods stay on their nodes.
type zoneState int

const (
	stateNormal zoneState = iota
	// statePartialDisruption means that existing taints are kept but no further nodes are tainted.
	statePartialDisruption
	// stateFullDisruption means that no node in the cluster is ready, so that evicted pods could
	// not run anywhere.
	stateFullDisruption
)

// Upstream's defaults for --large-cluster-size-threshold and --unhealthy-zone-threshold. In zones
// with up to largeClusterThreshold nodes, no further nodes are tainted if at least
// minUnhealthyNodes nodes and this share of all nodes are unready. In larger zones, upstream
// reduces the eviction rate; this controller does not.
const (
	largeClusterThreshold  = 50
	minUnhealthyNodes      = 3
	unhealthyZoneThreshold = 0.55
)

// zoneStateOf returns the state of n's zone. It uses n instead of the older version in the cache.
func (r *reconciler) zoneStateOf(n *corev1.Node) (zoneState, error) {
	all, err := r.nodes.List(labels.Everything())
	if err != nil {
		return stateNormal, err
	}
	anywhere, here, unready := 0, 0, 0
	for _, o := range all {
		if o.Name == n.Name {
			o = n
		}
		ok := nodeutil.IsReady(o)
		if ok {
			anywhere++
		}
		switch {
		case zone(o) != zone(n):
		case ok:
			here++
		default:
			unready++
		}
	}
	switch {
	case anywhere == 0:
		return stateFullDisruption, nil
	case here > 0 && unready >= minUnhealthyNodes && here+unready <= largeClusterThreshold &&
		float64(unready) >= unhealthyZoneThreshold*float64(here+unready):
		return statePartialDisruption, nil
	}
	return stateNormal, nil
}

// zone returns the node's region and zone.
func zone(n *corev1.Node) [2]string {
	return [2]string{n.Labels[corev1.LabelTopologyRegion], n.Labels[corev1.LabelTopologyZone]}
}

// enqueueNotReady enqueues all unready nodes, because their eviction depends on the number of
// unready nodes.
func (r *reconciler) enqueueNotReady(enqueue func(string)) {
	all, err := r.nodes.List(labels.Everything())
	if err != nil {
		return
	}
	for _, n := range all {
		if !nodeutil.IsReady(n) {
			enqueue(n.Name)
		}
	}
}
