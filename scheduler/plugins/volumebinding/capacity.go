package volumebinding

import (
	"cmp"
	"context"
	"math"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/scheduler/framework"
)

// capacity returns the published capacity of a class that is accessible from the node and has room for a
// new volume, or nil.
func (p *Plugin) capacity(class string, size *resource.Quantity, node *corev1.Node) (*storagev1.CSIStorageCapacity, error) {
	all, err := p.csi.Capacities.List(labels.Everything())
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		limit := limitOf(c)
		if c.StorageClassName != class || limit == nil || limit.Cmp(*size) < 0 || c.NodeTopology == nil {
			continue
		}
		if selector, err := metav1.LabelSelectorAsSelector(c.NodeTopology); err == nil && selector.Matches(labels.Set(node.Labels)) {
			return c, nil
		}
	}
	return nil, nil
}

// limitOf returns the maximum size of a new volume, or nil if it is unknown.
func limitOf(c *storagev1.CSIStorageCapacity) *resource.Quantity {
	return cmp.Or(c.MaximumVolumeSize, c.Capacity)
}

// PreScore implements framework.PreScorePlugin. Scores only matter if there is a choice between volumes
// or capacities.
func (*Plugin) PreScore(_ context.Context, cycle *framework.CycleState, _ *framework.PodInfo, _ *framework.Snapshot, nodes []*framework.NodeInfo) *framework.Status {
	if s := framework.Read[*state](cycle, stateKey); s != nil {
		for _, n := range nodes {
			if next := s.plans[n.Node.Name]; next != nil && len(next.utilization()) > 0 {
				return nil
			}
		}
	}
	return framework.NewStatus(framework.Skip)
}

// Score implements framework.ScorePlugin. Like upstream, it prefers nodes where the claims use the
// smallest part of the volumes or of the free storage, on average over the classes.
func (*Plugin) Score(_ context.Context, cycle *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	next := framework.Read[*state](cycle, stateKey).plans[node.Node.Name]
	if next == nil {
		return 0, nil
	}
	classes, sum := next.utilization(), int64(0)
	for _, u := range classes {
		if u.capacity > 0 && u.requested <= u.capacity {
			sum += framework.MaxScore - int64(float64(u.requested)/float64(u.capacity)*float64(framework.MaxScore))
		}
	}
	if len(classes) == 0 {
		return 0, nil
	}
	return int64(math.Round(float64(sum) / float64(len(classes)))), nil
}

// usage is the storage that claims request, and what there is, in bytes.
type usage struct{ requested, capacity int64 }

// utilization returns the usage by storage class, of the existing volumes, or else of the capacity for
// new ones.
func (n *plan) utilization() map[string]usage {
	classes := map[string]usage{}
	for _, b := range n.bindings {
		u := classes[b.volume.Spec.StorageClassName]
		u.requested += size(b.claim).Value()
		u.capacity += b.volume.Spec.Capacity.Storage().Value()
		classes[b.volume.Spec.StorageClassName] = u
	}
	if len(n.bindings) > 0 {
		return classes
	}
	for _, made := range n.provisions {
		if made.capacity == nil || made.capacity.Capacity == nil {
			continue
		}
		u := classes[made.class.Name]
		u.requested += size(made.claim).Value()
		u.capacity = made.capacity.Capacity.Value() // all volumes of the class share it
		classes[made.class.Name] = u
	}
	return classes
}
