package volumeapi

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"
)

const (
	// Provisioner is the provisioner of storage classes with local volumes.
	Provisioner = "skiff.io/local"
	// DefaultClass is the name of the storage class that a new cluster has for them.
	DefaultClass = "local"
	// K3sProvisioner is that of k3s' storage classes, which Skiff serves unless it is installed.
	K3sProvisioner = "rancher.io/local-path"
	// K3sDir contains the volumes that k3s has created. They can be used, resized and deleted.
	K3sDir = "/var/lib/rancher/k3s/storage"

	// Finalizer keeps a PersistentVolume until its directory is deleted. All external provisioners use it.
	Finalizer = "external-provisioner.volume.kubernetes.io/finalizer"
	// AnnotationTrash is "false" on a PersistentVolume that is erased at once when it is reclaimed.
	AnnotationTrash = "skiff/trash"
	// AnnotationChosen is "true" on a PersistentVolume that an administrator prefers to the other volumes that its
	// claim has had. Undelete sets it.
	AnnotationChosen = "skiff/chosen"
	// AnnotationFolder makes a PersistentVolume stand for a folder of the user, which is backed up, but never deleted or
	// moved. It is an absolute path, or one in the node's data directory.
	AnnotationFolder = "skiff/folder"

	// maxRecordedClaim is the size in bytes of the largest claim that a Record has whole. Tenants write claims, and
	// a node keeps one for each volume in its trash.
	maxRecordedClaim = 32 << 10
)

// Serves reports whether storage classes with this provisioner can have local volumes.
func Serves(provisioner string) bool {
	return provisioner == Provisioner || provisioner == K3sProvisioner
}

// IsLocal reports whether Skiff has provisioned the volume, or has taken it over from k3s.
func IsLocal(v *corev1.PersistentVolume) bool {
	return v.Annotations[volume.AnnDynamicallyProvisioned] == Provisioner
}

// FolderOf returns the value of AnnotationFolder, "" for a volume that has its own files.
func FolderOf(v *corev1.PersistentVolume) string { return v.Annotations[AnnotationFolder] }

// IsChosen reports whether the volume, which may be nil, has AnnotationChosen.
func IsChosen(v *corev1.PersistentVolume) bool {
	return v != nil && v.Annotations[AnnotationChosen] == "true"
}

// IsReclaimed reports whether the volume is about to be deleted, because no claim has it any more.
func IsReclaimed(v *corev1.PersistentVolume) bool {
	if v.DeletionTimestamp != nil {
		return v.Status.Phase != corev1.VolumeBound
	}
	// Without a UID, the volume is free for another claim, and only its status is not up to date yet.
	ref := v.Spec.ClaimRef
	return v.Status.Phase == corev1.VolumeReleased && ref != nil && ref.UID != "" && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete
}

// IsEphemeral reports whether the claim is that of a generic ephemeral volume, POD-VOLUME. StatefulSets also give
// claims to the pods that they scale away, but name them TEMPLATE-POD.
func IsEphemeral(claim metav1.Object) bool {
	owner := metav1.GetControllerOfNoCopy(claim)
	return owner != nil && owner.APIVersion == "v1" && owner.Kind == "Pod" &&
		strings.HasPrefix(claim.GetName(), owner.Name+"-") && !strings.HasSuffix(claim.GetName(), "-"+owner.Name)
}

// NameFor returns the name of the volume that is created for a claim.
func NameFor(claim *corev1.PersistentVolumeClaim) string { return "pvc-" + string(claim.UID) }

// PathOf returns the directory that a volume had when it was created.
func PathOf(v *corev1.PersistentVolume) string {
	switch {
	case v.Spec.Local != nil:
		return v.Spec.Local.Path
	case v.Spec.HostPath != nil:
		return v.Spec.HostPath.Path
	}
	return ""
}

// Reaches reports whether a volume's path is a directory with this name, or lies inside one. The names of local
// volumes are unique, while their parents can move.
func Reaches(v *corev1.PersistentVolume, name string) bool {
	return slices.Contains(strings.Split(PathOf(v), "/"), name)
}

// HostnameOf returns the host name of the node that has the volume, "" if it names none.
func HostnameOf(v *corev1.PersistentVolume) string {
	if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
		return ""
	}
	for _, term := range v.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, e := range term.MatchExpressions {
			if e.Key == corev1.LabelHostname && e.Operator == corev1.NodeSelectorOpIn && len(e.Values) == 1 {
				return e.Values[0]
			}
		}
	}
	return ""
}

// Hostname returns the name by which volumes refer to a node.
func Hostname(n *corev1.Node) string { return cmp.Or(n.Labels[corev1.LabelHostname], n.Name) }

// NewVolume returns the PersistentVolume for a directory on a node, reserved for a claim. Its reclaim
// policy is Delete.
func NewVolume(name string, claim *corev1.PersistentVolumeClaim, node *corev1.Node, path string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		Name: name, Annotations: map[string]string{volume.AnnDynamicallyProvisioned: Provisioner}, Finalizers: []string{Finalizer},
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource:        corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: path}},
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: *claim.Spec.Resources.Requests.Storage()},
			AccessModes:                   claim.Spec.AccessModes,
			ClaimRef:                      ClaimRef(claim),
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			StorageClassName:              volume.GetPersistentVolumeClaimClass(claim),
			VolumeMode:                    ptr.To(corev1.PersistentVolumeFilesystem),
			NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
				MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{Hostname(node)}}},
			}}}},
		},
	}
}

// MakeHostPath gives a new volume the type hostPath, to which fsGroup does not apply.
func MakeHostPath(v *corev1.PersistentVolume) {
	v.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: PathOf(v), Type: ptr.To(corev1.HostPathDirectory)}}
}

// ClaimRef returns a reference to a claim.
func ClaimRef(c *corev1.PersistentVolumeClaim) *corev1.ObjectReference {
	return &corev1.ObjectReference{
		APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: c.Namespace, Name: c.Name, UID: c.UID, ResourceVersion: c.ResourceVersion,
	}
}

// RecordOf returns the Record of a claim and a volume, either of which may be nil. It leaves out what
// changes by itself, and shares the rest with them. Of a very large claim, it only has what binds it.
func RecordOf(claim *corev1.PersistentVolumeClaim, v *corev1.PersistentVolume) (r Record) {
	lasting := func(m *metav1.ObjectMeta) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, Labels: m.Labels, Annotations: m.Annotations}
	}
	if claim != nil {
		r.Claim = &corev1.PersistentVolumeClaim{ObjectMeta: lasting(&claim.ObjectMeta), Spec: claim.Spec}
		if text, err := json.Marshal(r.Claim); err != nil || len(text) > maxRecordedClaim {
			r.Claim.Labels, r.Claim.Annotations = nil, nil
			r.Claim.Spec = corev1.PersistentVolumeClaimSpec{
				AccessModes: slices.Compact(slices.Sorted(slices.Values(claim.Spec.AccessModes))), StorageClassName: new(volume.GetPersistentVolumeClaimClass(claim)),
				Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *claim.Spec.Resources.Requests.Storage()}},
			}
		}
	}
	if v != nil {
		r.Volume = &corev1.PersistentVolume{ObjectMeta: lasting(&v.ObjectMeta), Spec: v.Spec}
	}
	return r
}
