package volumebinding

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"skiff/scheduler/framework"
)

// boundVolume is the volume of a bound claim.
type boundVolume struct {
	affinity *nodeaffinity.NodeSelector // nil for all nodes
	// lost describes the only node with the volume, if the pod cannot run there.
	lost string
}

// addBound adds the volume of a bound claim to the state.
func (p *Plugin) addBound(s *state, claim *corev1.PersistentVolumeClaim, snapshot *framework.Snapshot) {
	v := p.volume(claim.Spec.VolumeName)
	if v == nil {
		s.missing = true
		return
	}
	if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
		return
	}
	selector, err := nodeaffinity.NewNodeSelector(v.Spec.NodeAffinity.Required)
	if err != nil {
		selector, _ = nodeaffinity.NewNodeSelector(&corev1.NodeSelector{}) // matches no node
	}
	s.bound = append(s.bound, boundVolume{selector, lostNode(claim, v, snapshot)})
}

func (p *Plugin) volume(name string) *corev1.PersistentVolume {
	obj, _, _ := p.volumes.GetByKey(name) // never fails
	v, _ := obj.(*corev1.PersistentVolume)
	return v
}

func (b *boundVolume) isAvailable(node *corev1.Node) bool {
	return b.affinity == nil || b.affinity.Match(node)
}

// conflict returns upstream's reason, and which node is missed.
func (b *boundVolume) conflict() string { return reasonNode + b.lost }

// lostNode says where a claim's data is if it is on a single node that was deleted or is not ready.
func lostNode(claim *corev1.PersistentVolumeClaim, v *corev1.PersistentVolume, snapshot *framework.Snapshot) string {
	host := onlyHost(v.Spec.NodeAffinity.Required)
	if host == "" {
		return ""
	}
	for _, n := range snapshot.Nodes {
		if n.Node.Labels[corev1.LabelHostname] != host {
			continue
		}
		for _, c := range n.Node.Status.Conditions {
			if c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue {
				return fmt.Sprintf(" (PVC %q is on node %q, which is not ready)", claim.Name, n.Node.Name)
			}
		}
		return ""
	}
	return fmt.Sprintf(" (PVC %q is on node %q, which is not in the cluster)", claim.Name, host)
}

// onlyHost returns the hostname that a selector requires, or "" if it is not that simple.
func onlyHost(s *corev1.NodeSelector) string {
	if len(s.NodeSelectorTerms) != 1 || len(s.NodeSelectorTerms[0].MatchExpressions) != 1 {
		return ""
	}
	e := s.NodeSelectorTerms[0].MatchExpressions[0]
	if e.Key != corev1.LabelHostname || e.Operator != corev1.NodeSelectorOpIn || len(e.Values) != 1 {
		return ""
	}
	return e.Values[0]
}
