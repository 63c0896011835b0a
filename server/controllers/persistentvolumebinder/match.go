package persistentvolumebinder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
)

// findVolume returns the volume that is reserved for the claim, or else the best one that is
// available, and takes it. It returns nil if there is none. If delayed is true, the scheduler chooses
// among the available volumes, unless the pod is on a node already.
func (r *reconciler) findVolume(c *corev1.PersistentVolumeClaim, delayed bool, node *corev1.Node) (*corev1.PersistentVolume, error) {
	reserved, err := volumes.OfClaim(r.volumes, c.Namespace, c.Name)
	if err != nil {
		return nil, err
	}
	reserved = slices.DeleteFunc(reserved, func(v *corev1.PersistentVolume) bool {
		return !volume.IsVolumeBoundToClaim(v, c) || deficiency(v, c) != ""
	})
	if v, err := r.takeBest(reserved); v != nil || err != nil || delayed && node == nil {
		return v, err
	}
	free, err := volumes.Unclaimed(r.volumes, volume.GetPersistentVolumeClaimClass(c))
	if err != nil || len(free) == 0 {
		return nil, err
	}
	selector, err := selectorOf(c)
	if err != nil {
		return nil, err
	}
	return r.takeBest(slices.DeleteFunc(free, func(v *corev1.PersistentVolume) bool {
		return !isOffered(v, c, selector) || node != nil && volume.CheckNodeAffinity(v, node.Labels) != nil
	}))
}

// takeBest takes the first volume in order of preference that no other worker is binding. It returns
// errBusy if there are only others, because they may become available again.
func (r *reconciler) takeBest(list []*corev1.PersistentVolume) (*corev1.PersistentVolume, error) {
	slices.SortFunc(list, preferred)
	for _, v := range list {
		if r.takeVolume(v) {
			return v, nil
		}
	}
	if len(list) > 0 {
		return nil, errBusy
	}
	return nil, nil
}

// takeVolume takes a volume from the cache, unless another worker is binding it or the cache does not
// contain its newest version.
func (r *reconciler) takeVolume(v *corev1.PersistentVolume) bool {
	return r.wroteVolumes.Satisfied(v.Name) && r.busy.take(v.Name)
}

// preferred sorts volumes with fewer access modes first, and then smaller ones.
func preferred(a, b *corev1.PersistentVolume) int {
	return cmp.Or(cmp.Compare(len(a.Spec.AccessModes), len(b.Spec.AccessModes)),
		a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage()), strings.Compare(a.Name, b.Name))
}

// isOffered reports whether the claim can have an unclaimed volume. selector is the claim's.
func isOffered(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim, selector labels.Selector) bool {
	return v.Status.Phase == corev1.VolumeAvailable && sameClass(v, c) && deficiency(v, c) == "" && selector.Matches(labels.Set(v.Labels))
}

func selectorOf(c *corev1.PersistentVolumeClaim) (labels.Selector, error) {
	if c.Spec.Selector == nil {
		return labels.Everything(), nil
	}
	return metav1.LabelSelectorAsSelector(c.Spec.Selector)
}

// mismatch returns why a volume that is not reserved for the claim does not match it, or "".
func mismatch(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) string {
	if !sameClass(v, c) {
		// A claim that does not mention a class has got the default one, which its author may not know.
		return fmt.Sprintf("storageClassName does not match: the claim has %q, the volume %q", volume.GetPersistentVolumeClaimClass(c), volume.GetPersistentVolumeClass(v))
	}
	return deficiency(v, c)
}

func sameClass(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return volume.GetPersistentVolumeClass(v) == volume.GetPersistentVolumeClaimClass(c)
}

// deficiency returns what the claim requests and the volume does not have, or "".
func deficiency(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) string {
	switch {
	case v.DeletionTimestamp != nil:
		return "the volume is marked for deletion " + `"` + v.Name + `"`
	case v.Spec.Capacity.Storage().Cmp(*c.Spec.Resources.Requests.Storage()) < 0:
		return "requested PV is too small"
	case ptr.Deref(v.Spec.VolumeAttributesClassName, "") != ptr.Deref(c.Spec.VolumeAttributesClassName, ""):
		return "volumeAttributesClassName does not match"
	case volume.CheckVolumeModeMismatches(&c.Spec, &v.Spec):
		return "incompatible volumeMode"
	case !volume.CheckAccessModes(c, v):
		return "incompatible accessMode"
	}
	return ""
}

// oldestFirst sorts claims in the order in which they get volumes.
func oldestFirst(a, b *corev1.PersistentVolumeClaim) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Namespace+"/"+a.Name, b.Namespace+"/"+b.Name))
}
