package defaults

import (
	"k8s.io/utils/ptr"

	corev1 "k8s.io/api/core/v1"
)

// Volume sets the defaults of a pod's volume. A volume without a source becomes an emptyDir.
func Volume(v *corev1.Volume) {
	if ptr.AllPtrFieldsNil(&v.VolumeSource) {
		v.EmptyDir = &corev1.EmptyDirVolumeSource{}
	}
	if v.Image != nil && v.Image.PullPolicy == "" {
		v.Image.PullPolicy = pullPolicy(v.Image.Reference)
	}
	HostPath(v.HostPath)
	if v.Secret != nil {
		Set(&v.Secret.DefaultMode, corev1.SecretVolumeSourceDefaultMode)
	}
	if v.ConfigMap != nil {
		Set(&v.ConfigMap.DefaultMode, corev1.ConfigMapVolumeSourceDefaultMode)
	}
	if v.DownwardAPI != nil {
		Set(&v.DownwardAPI.DefaultMode, corev1.DownwardAPIVolumeSourceDefaultMode)
		defaultDownwardFiles(v.DownwardAPI.Items)
	}
	defaultProjected(v.Projected)
	if v.ISCSI != nil {
		setIfZero(&v.ISCSI.ISCSIInterface, "default")
	}
	if v.RBD != nil {
		setIfZero(&v.RBD.RBDPool, "rbd")
		setIfZero(&v.RBD.RadosUser, "admin")
		setIfZero(&v.RBD.Keyring, "/etc/ceph/keyring")
	}
	AzureDisk(v.AzureDisk)
	if v.ScaleIO != nil {
		setIfZero(&v.ScaleIO.StorageMode, "ThinProvisioned")
		setIfZero(&v.ScaleIO.FSType, "xfs")
	}
	if v.Ephemeral != nil && v.Ephemeral.VolumeClaimTemplate != nil {
		ClaimSpec(&v.Ephemeral.VolumeClaimTemplate.Spec)
	}
}

func defaultDownwardFiles(files []corev1.DownwardAPIVolumeFile) {
	for i := range files {
		defaultFieldRef(files[i].FieldRef)
	}
}

func defaultProjected(p *corev1.ProjectedVolumeSource) {
	if p == nil {
		return
	}
	Set(&p.DefaultMode, corev1.ProjectedVolumeSourceDefaultMode)
	for i := range p.Sources {
		source := &p.Sources[i]
		if source.DownwardAPI != nil {
			defaultDownwardFiles(source.DownwardAPI.Items)
		}
		if source.ServiceAccountToken != nil {
			Set(&source.ServiceAccountToken.ExpirationSeconds, 60*60)
		}
	}
}

// HostPath sets the default type.
func HostPath(h *corev1.HostPathVolumeSource) {
	if h != nil {
		Set(&h.Type, corev1.HostPathUnset)
	}
}

// AzureDisk sets the defaults of an Azure disk.
func AzureDisk(d *corev1.AzureDiskVolumeSource) {
	if d == nil {
		return
	}
	Set(&d.CachingMode, corev1.AzureDataDiskCachingReadWrite)
	Set(&d.FSType, "ext4")
	Set(&d.ReadOnly, false)
	Set(&d.Kind, corev1.AzureSharedBlobDisk)
}

// ClaimSpec sets the defaults of a persistent volume claim, or of a claim template.
func ClaimSpec(spec *corev1.PersistentVolumeClaimSpec) {
	Set(&spec.VolumeMode, corev1.PersistentVolumeFilesystem)
	ResourceList(spec.Resources.Limits)
	ResourceList(spec.Resources.Requests)
}
