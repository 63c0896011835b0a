package volumebinding

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/volumes"
	"skiff/scheduler/framework"
)

// Reasons in events, as upstream words them.
const (
	reasonVolumes = "node(s) didn't find available persistent volumes to bind"
	reasonNode    = "node(s) didn't match PersistentVolume's node affinity"
	reasonSpace   = "node(s) did not have enough free storage"
	reasonMissing = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
)

// plan is what to do with a pod's delayed claims on a node.
type plan struct {
	bindings   []binding
	provisions []provision
}

// binding is an existing volume for a claim.
type binding struct {
	claim  *corev1.PersistentVolumeClaim
	volume *corev1.PersistentVolume
}

// provision is a claim for which a volume must be created. capacity is nil if the driver does not publish
// its capacity.
type provision struct {
	claim    *corev1.PersistentVolumeClaim
	class    *storagev1.StorageClass
	capacity *storagev1.CSIStorageCapacity
}

// delayedClaim is a claim that is bound when the pod has a node, with the existing volumes for it.
type delayedClaim struct {
	*corev1.PersistentVolumeClaim
	volumes []*corev1.PersistentVolume
	// original is nil unless a new volume is a copy that must be on the same node as the original.
	original *original
}

func (p *Plugin) delay(pod *corev1.Pod, claim *corev1.PersistentVolumeClaim) (delayedClaim, error) {
	if name := p.reserved.volume(claim); name != "" { // for another pod with this claim
		return delayedClaim{PersistentVolumeClaim: claim, volumes: []*corev1.PersistentVolume{p.volume(name)}}, nil
	}
	list, err := volumes.OfClaim(p.volumes, claim.Namespace, claim.Name)
	if err != nil {
		return delayedClaim{}, err
	}
	free, err := volumes.Unclaimed(p.volumes, volume.GetPersistentVolumeClaimClass(claim))
	for _, v := range free {
		if !p.reserved.isTaken(v.Name) {
			list = append(list, v)
		}
	}
	return delayedClaim{claim, list, p.original(pod, claim)}, err
}

func size(c *corev1.PersistentVolumeClaim) *resource.Quantity {
	return c.Spec.Resources.Requests.Storage()
}

// plan finds existing volumes for the claims, and checks whether the missing ones can be created. It
// returns the reason if the node does not fit.
func (p *Plugin) plan(claims []delayedClaim, node *corev1.Node) (next *plan, reason string, err error) {
	next = &plan{}
	chosen := map[string]*corev1.PersistentVolume{}
	for _, claim := range claims {
		selected := p.reserved.node(claim.PersistentVolumeClaim)
		if selected != "" && selected != node.Name {
			return nil, reasonVolumes, nil
		}
		if selected == "" {
			v, err := volume.FindMatchingVolume(claim.PersistentVolumeClaim, claim.volumes, node, chosen, true, true)
			if err != nil {
				return nil, "", err
			}
			if v != nil {
				chosen[v.Name] = v
				next.bindings = append(next.bindings, binding{claim.PersistentVolumeClaim, v})
				continue
			}
		}
		if claim.original != nil && !claim.original.isOn(node) {
			return nil, claim.original.conflict(), nil
		}
		made, reason, err := p.provision(claim.PersistentVolumeClaim, node)
		if reason != "" || err != nil {
			return nil, reason, err
		}
		next.provisions = append(next.provisions, made)
	}
	return next, "", nil
}

// provision checks whether a volume for the claim can be created for the node.
func (p *Plugin) provision(claim *corev1.PersistentVolumeClaim, node *corev1.Node) (provision, string, error) {
	class, err := p.classOf(claim)
	if err != nil {
		return provision{}, "", fmt.Errorf("find the storage class of claim %s: %w", claim.Name, err)
	}
	if class.Provisioner == volume.NotSupportedProvisioner || !allowsNode(class.AllowedTopologies, node) {
		return provision{}, reasonVolumes, nil
	}
	made := provision{claim: claim, class: class}
	if !framework.MayBeCSI(class.Provisioner) || !p.csi.HasStarted() {
		return made, "", nil
	}
	driver, err := p.csi.Drivers.Get(class.Provisioner)
	if err != nil || driver.Spec.StorageCapacity == nil || !*driver.Spec.StorageCapacity {
		return made, "", nil // not a CSI driver, or one that does not publish its capacity
	}
	made.capacity, err = p.capacity(class.Name, size(claim), node)
	if made.capacity == nil && err == nil {
		return provision{}, reasonSpace, nil
	}
	return made, "", err
}

// allowsNode reports whether the node matches one of the terms, or there are none.
func allowsNode(terms []corev1.TopologySelectorTerm, node *corev1.Node) bool {
	return len(terms) == 0 || slices.ContainsFunc(terms, func(t corev1.TopologySelectorTerm) bool {
		return len(t.MatchLabelExpressions) > 0 && !slices.ContainsFunc(t.MatchLabelExpressions, func(e corev1.TopologySelectorLabelRequirement) bool {
			value, ok := node.Labels[e.Key]
			return !ok || !slices.Contains(e.Values, value)
		})
	})
}
