package volumeadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumeapi"
)

// undelete takes the next steps towards a claim with this volume. Each of them leaves a state from which the same
// order continues, and in which nothing expires:
//
//	namespace ──► dry run of the claim ──► directory out of the trash ──► PersistentVolume, reserved for its name ──► claim
func (s *Server) undelete(ctx context.Context, v *found, o Order) (any, error) {
	to, err := parseClaim(cmp.Or(o.As, v.claimKey()))
	if err != nil {
		return nil, err
	}
	if waiting, err := v.checkFree(to); waiting != "" || err != nil {
		return Outcome{waiting}, err
	}
	existing, err := s.Client.CoreV1().PersistentVolumeClaims(to.Namespace).Get(ctx, to.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		existing = nil
	case err != nil:
		return nil, err
	case v.isBoundTo(existing) && existing.DeletionTimestamp == nil:
		return Outcome{}, nil
	case v.isBoundTo(existing):
		return nil, refuse("PVC %s still has the volume, and is deleted when its pods have ended; undelete it after that", to)
	case existing.Spec.VolumeName == v.Name && existing.DeletionTimestamp == nil: // it only waits for the binder
	case !o.Replace && existing.Spec.VolumeName == "" && v.object != nil && v.claimKey() == to.String() && !v.isReleased():
		return Outcome{fmt.Sprintf("PVC %s, which the application created, to be bound", to)}, nil
	case !o.Replace:
		return nil, refuse("PVC %s exists, so nothing was changed: add --as %s-old to get the volume under another name, or --replace to move that PVC's current volume to the trash and restart its pods", to, to)
	default:
		if err := s.checkReplaceable(ctx, existing); err != nil {
			return nil, err
		}
	}
	if waiting, err := s.ensureNamespace(ctx, to.Namespace); waiting != "" || err != nil {
		return Outcome{waiting}, err
	}
	return s.give(ctx, v, to, existing)
}

// give gives the volume to a claim. existing is the claim that has that name now, nil if there is none.
func (s *Server) give(ctx context.Context, v *found, to types.NamespacedName, existing *corev1.PersistentVolumeClaim) (Outcome, error) {
	restored, err := s.Nodes.Describe(ctx, v.node.Name, v.Path)
	if err != nil {
		return Outcome{}, err
	}
	claim := newClaim(to, v, restored.Claim)
	replaces := existing != nil && (existing.Spec.VolumeName != v.Name || existing.DeletionTimestamp != nil)
	if existing == nil || replaces {
		if err := s.tryCreate(ctx, claim, existing); exceedsQuota(err) && v.isReserved() { // the quota still counts the claim that was replaced
			return Outcome{fmt.Sprintf("the ResourceQuota of namespace %s to have room for the PVC", to.Namespace)}, nil
		} else if err != nil {
			return Outcome{}, refuse("PVC %s would be refused, so nothing was changed: %s", to, oneLine(err.Error()))
		}
	}
	if _, err := s.Nodes.Undelete(ctx, v.node.Name, v.Path); err != nil {
		return Outcome{}, err
	}
	if err := s.reserve(ctx, v, claim, restored); err != nil {
		return Outcome{}, fmt.Errorf("create PersistentVolume %s: %w", v.Name, err)
	}
	if replaces {
		return Outcome{fmt.Sprintf("the current PVC %s and its pods to be deleted", to)}, ignoreRace(s.remove(ctx, existing))
	}
	if existing == nil {
		_, err = s.Client.CoreV1().PersistentVolumeClaims(to.Namespace).Create(ctx, claim, metav1.CreateOptions{})
	}
	return Outcome{fmt.Sprintf("PVC %s to be bound", to)}, ignoreRace(err)
}

// tryCreate returns the error that creating a claim would, once the one that it replaces, if any, is gone.
func (s *Server) tryCreate(ctx context.Context, claim, replaced *corev1.PersistentVolumeClaim) error {
	_, err := s.Client.CoreV1().PersistentVolumeClaims(claim.Namespace).Create(ctx, claim, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if exceedsQuota(err) && replaced != nil && volume.GetPersistentVolumeClaimClass(replaced) == *claim.Spec.StorageClassName &&
		claim.Spec.Resources.Requests.Storage().Cmp(*replaced.Spec.Resources.Requests.Storage()) <= 0 {
		return nil // quotas are checked last
	}
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

func exceedsQuota(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota")
}

// ignoreRace returns nil if somebody else was faster. The repeated order then finds the new state.
func ignoreRace(err error) error {
	if apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func parseClaim(key string) (types.NamespacedName, error) {
	namespace, name, _ := strings.Cut(key, "/")
	if len(validation.IsDNS1123Label(namespace)) > 0 || len(validation.IsDNS1123Subdomain(name)) > 0 {
		return types.NamespacedName{}, apierrors.NewBadRequest(fmt.Sprintf("%q is not the name of a PVC, expected NAMESPACE/NAME", key))
	}
	return types.NamespacedName{Namespace: namespace, Name: name}, nil
}

// claimKey returns the claim that the Report names for the volume.
func (v *found) claimKey() string {
	listed := Volume{Volume: v.Volume}
	if v.object != nil {
		listed = listed.claimedAs(v.object)
	}
	return listed.ClaimKey()
}

func (v *found) isBoundTo(claim *corev1.PersistentVolumeClaim) bool {
	return v.object != nil && v.object.Spec.ClaimRef != nil && v.object.Spec.ClaimRef.UID == claim.UID && claim.Status.Phase == corev1.ClaimBound
}

// checkFree returns an error if the volume's PersistentVolume cannot be given to a claim, or what to wait for.
func (v *found) checkFree(to types.NamespacedName) (waiting string, err error) {
	switch pv := v.object; {
	case pv == nil:
	case !volumeapi.IsLocal(pv) || volumeapi.HostnameOf(pv) != volumeapi.Hostname(v.node):
		return "", refuse("the PersistentVolume %s does not belong to the directory on node %s; nothing was changed", v.Name, v.node.Name)
	case volumeapi.IsReclaimed(pv):
		return "the deletion of PersistentVolume " + v.Name + " to finish", nil
	case v.isTaken() && v.claimKey() != to.String():
		return "", refuse("volume %s is not deleted: PVC %s has it", v.Name, v.claimKey())
	}
	return "", nil
}

// isTaken reports whether the volume is bound to a claim that the binder has not found deleted.
func (v *found) isTaken() bool {
	ref := v.object.Spec.ClaimRef
	return ref != nil && ref.UID != "" && !v.isReleased()
}

// isReserved reports whether an undelete has begun, and the volume waits for its claim.
func (v *found) isReserved() bool {
	return volumeapi.IsChosen(v.object) && v.object.Spec.ClaimRef != nil && v.object.Spec.ClaimRef.UID == ""
}

func (v *found) isReleased() bool {
	return v.object.Status.Phase == corev1.VolumeReleased || v.object.Status.Phase == corev1.VolumeFailed
}

// checkReplaceable returns an error unless the claim's data survives its deletion.
func (s *Server) checkReplaceable(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.Spec.VolumeName == "" {
		return nil
	}
	pv, err := s.Client.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if err != nil || pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		return ignoreRace(err)
	}
	if trashed, err := s.goesToTrash(ctx, pv); err != nil || trashed && !volumeapi.IsEphemeral(claim) {
		return err
	}
	return refuse("the current volume of PVC %s/%s would be erased for good, so nothing was changed: use --as, or set the reclaim policy of PersistentVolume %s to Retain", claim.Namespace, claim.Name, pv.Name)
}

// goesToTrash reports whether a volume can be undeleted after it has been reclaimed.
func (s *Server) goesToTrash(ctx context.Context, pv *corev1.PersistentVolume) (bool, error) {
	if !volumeapi.IsLocal(pv) || pv.Annotations[volumeapi.AnnotationTrash] == "false" {
		return false, nil
	}
	nodes, err := s.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: corev1.LabelHostname + "=" + volumeapi.HostnameOf(pv)})
	if err != nil || len(nodes.Items) == 0 {
		return true, err // without its node, the directory stays where it is
	}
	inventory, err := s.Nodes.Inventory(ctx, nodes.Items[0].Name)
	return !inventory.NoTrash, err
}

// ensureNamespace creates a namespace unless it exists, or says what to wait for.
func (s *Server) ensureNamespace(ctx context.Context, name string) (waiting string, err error) {
	ns, err := s.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = s.Client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{Name: name}, metav1.CreateOptions{})
		return "", ignoreRace(err)
	}
	if err == nil && ns.DeletionTimestamp != nil {
		waiting = "the deletion of namespace " + name + " to finish"
	}
	return waiting, err
}

// newClaim returns the claim for a volume, like its last one if that is known. It has no owner, which is gone and
// would have it deleted again.
func newClaim(name types.NamespacedName, v *found, last *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	// Claims can grow, but not shrink. So the application's manifest fits, whatever size it has.
	c := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: ptr.To(volumeapi.DefaultClass),
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}},
	}}
	if last != nil {
		c.Spec = last.Spec
		c.Spec.StorageClassName = new(volume.GetPersistentVolumeClaimClass(last)) // it may be in an annotation
	}
	// Helm and others know their objects by these.
	if last != nil && last.Namespace == name.Namespace && last.Name == name.Name {
		c.Labels, c.Annotations = last.Labels, last.Annotations
		maps.DeleteFunc(c.Annotations, func(key, _ string) bool {
			return strings.HasPrefix(key, "pv.kubernetes.io/") || strings.HasPrefix(key, "volume.kubernetes.io/") || strings.HasPrefix(key, "volume.beta.kubernetes.io/")
		})
	}
	if pv := v.object; pv != nil {
		c.Spec.StorageClassName, c.Spec.AccessModes = &pv.Spec.StorageClassName, pv.Spec.AccessModes
	}
	c.Namespace, c.Name, c.Spec.VolumeName, c.Spec.VolumeMode = name.Namespace, name.Name, v.Name, nil
	return c
}

// reserve makes sure that there is a PersistentVolume which only this claim can get. The node's record decides
// neither where its files are, nor which node has them.
func (s *Server) reserve(ctx context.Context, v *found, claim *corev1.PersistentVolumeClaim, restored volumeapi.Restored) error {
	api := s.Client.CoreV1().PersistentVolumes()
	if pv := v.object; pv != nil {
		if v.isTaken() || pv.Spec.ClaimRef != nil && *pv.Spec.ClaimRef == *volumeapi.ClaimRef(claim) {
			return nil
		}
		pv.Annotations[volumeapi.AnnotationChosen] = "true"
		pv.Spec.ClaimRef = volumeapi.ClaimRef(claim)
		_, err := api.Update(ctx, pv, metav1.UpdateOptions{})
		return ignoreRace(err)
	}
	pv := volumeapi.NewVolume(v.Name, claim, v.node, restored.Path)
	pv.Annotations[volumeapi.AnnotationChosen] = "true"
	if last := restored.Volume; last != nil {
		if pv.Labels = last.Labels; last.Spec.HostPath != nil {
			volumeapi.MakeHostPath(pv)
		}
		if last.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
			pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		}
	}
	_, err := api.Create(ctx, pv, metav1.CreateOptions{})
	return ignoreRace(err)
}

// remove deletes a claim, and the pods that keep it. Their controllers create them again.
func (s *Server) remove(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.DeletionTimestamp == nil {
		// It may have got a volume since it was checked.
		unchanged := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &claim.UID, ResourceVersion: &claim.ResourceVersion}}
		if err := s.Client.CoreV1().PersistentVolumeClaims(claim.Namespace).Delete(ctx, claim.Name, unchanged); err != nil {
			return err
		}
	}
	pods, err := s.Client.CoreV1().Pods(claim.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range pods.Items {
		if p := &pods.Items[i]; p.Spec.NodeName != "" && p.DeletionTimestamp == nil && volumes.Uses(p, claim) {
			err := s.Client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(p.UID))})
			if ignoreRace(err) != nil {
				return err
			}
		}
	}
	return nil
}
