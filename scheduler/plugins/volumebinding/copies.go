package volumebinding

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumeapi"
	"skiff/scheduler/framework"
)

// original is a claim whose local volume is to be copied for another claim. Nodes only copy their own
// volumes. Upstream leaves such restrictions to the provisioner, which can only reject a node.
type original struct {
	claim string
	// node is the name of the only possible node while there is no volume yet, "" if there is no such node.
	node string
	// anywhere is true if the node does not matter.
	anywhere bool
	volume   *corev1.PersistentVolume
}

// original returns the claim that the new volume of a pod's claim is a copy of, nil if there is none or every
// node can copy it.
func (p *Plugin) original(pod *corev1.Pod, claim *corev1.PersistentVolumeClaim) *original {
	name := originalName(claim)
	if class, err := p.classOf(claim); name == "" || err != nil || !volumeapi.Serves(class.Provisioner) {
		return nil
	}
	o := &original{claim: name}
	from, err := p.claims.PersistentVolumeClaims(claim.Namespace).Get(name)
	if err != nil {
		return o
	}
	o.volume, o.node = p.volume(from.Spec.VolumeName), p.reserved.node(from)
	// The same pod may be the first one to use both.
	o.anywhere = o.volume == nil && o.node == "" && volumes.Uses(pod, from)
	return o
}

// originalName returns the name of the claim that a claim is a copy of, or "".
func originalName(claim *corev1.PersistentVolumeClaim) string {
	from := claim.Spec.DataSourceRef
	if from == nil || from.Kind != "PersistentVolumeClaim" || ptr.Deref(from.APIGroup, "") != "" || ptr.Deref(from.Namespace, claim.Namespace) != claim.Namespace {
		return ""
	}
	return from.Name
}

// isOn reports whether the node has the volume, or will have it.
func (o *original) isOn(node *corev1.Node) bool {
	if o.volume == nil {
		return o.anywhere || o.node == node.Name
	}
	if o.volume.Spec.NodeAffinity == nil || o.volume.Spec.NodeAffinity.Required == nil {
		return true
	}
	selector, err := nodeaffinity.NewNodeSelector(o.volume.Spec.NodeAffinity.Required)
	return err == nil && selector.Match(node)
}

func (o *original) conflict() string {
	return fmt.Sprintf("node(s) didn't have the volume of the source PVC %q", o.claim)
}

// copies reports whether one of the pod's claims is a copy of the claim that an event is about.
func (p *Plugin) copies(pod *corev1.Pod, ev framework.ClusterEvent) bool {
	changed, ok := ev.New.(*corev1.PersistentVolumeClaim)
	if !ok || changed.Namespace != pod.Namespace {
		return false
	}
	for name := range volumes.Claims(pod) {
		if claim, err := p.claims.PersistentVolumeClaims(pod.Namespace).Get(name); err == nil && originalName(claim) == changed.Name {
			return true
		}
	}
	return false
}
