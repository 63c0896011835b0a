package core

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry/podspec"
)

// ValidateInlineVolume checks the spec of a volume that is part of a VolumeAttachment. It has none of
// the fields that only matter for binding.
func ValidateInlineVolume(s *corev1.PersistentVolumeSpec, fld *field.Path) (errs field.ErrorList) {
	const inline = " in the context of inline volumes"
	forbid := func(set bool, name, text string) {
		if set {
			errs = append(errs, field.Forbidden(fld.Child(name), text+inline))
		}
	}
	forbid(s.ClaimRef != nil, "claimRef", "may not be specified")
	forbid(len(s.Capacity) > 0, "capacity", "may not be specified")
	if s.CSI == nil {
		errs = append(errs, field.Required(fld.Child("csi"), "has to be specified"+inline))
	}
	if len(s.AccessModes) == 0 {
		errs = append(errs, field.Required(fld.Child("accessModes"), ""))
	}
	errs = append(errs, podspec.AccessModes(s.AccessModes, fld.Child("accessModes"))...)
	policy := s.PersistentVolumeReclaimPolicy
	forbid(policy != "" && policy != corev1.PersistentVolumeReclaimRetain, "persistentVolumeReclaimPolicy", "may only be Retain")
	forbid(s.NodeAffinity != nil, "nodeAffinity", "may not be specified")
	v := &corev1.PersistentVolume{Spec: *s}
	v.Spec.NodeAffinity = nil
	errs = append(errs, volumeSource(v, fld)...)
	forbid(s.StorageClassName != "", "storageClassName", "may not be specified")
	forbid(s.VolumeMode != nil && *s.VolumeMode != corev1.PersistentVolumeFilesystem, "volumeMode", "may not specify volumeMode other than Filesystem")
	return append(errs, volumeAttributesClass(s, fld)...)
}
