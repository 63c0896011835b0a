package volumes

import (
	"crypto/sha256"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// CSIPrefix comes before the names of CSI volumes in the status of nodes.
const CSIPrefix = "kubernetes.io/csi/"

// CSIName returns the name of a CSI volume in the status of nodes. The handle is the driver's name for it.
func CSIName(driver, handle string) corev1.UniqueVolumeName {
	return corev1.UniqueVolumeName(CSIPrefix + driver + "^" + handle)
}

// ISCSIDriver is the driver of iSCSI volumes in VolumeAttachments and in the status of nodes. Nothing has to attach
// them, but like other disks, they must not be mounted on two nodes at once.
const ISCSIDriver = "iscsi.skiff.io"

// Attachable returns the driver and the handle of a volume that may have to be attached to nodes. Both are "" for
// others.
func Attachable(v *corev1.PersistentVolume) (driver, handle string) {
	switch {
	case v.Spec.CSI != nil:
		return v.Spec.CSI.Driver, v.Spec.CSI.VolumeHandle
	case v.Spec.ISCSI != nil:
		return ISCSIDriver, fmt.Sprintf("%s:%d", v.Spec.ISCSI.IQN, v.Spec.ISCSI.Lun)
	}
	return "", ""
}

// AttachmentName returns the name of the VolumeAttachment for a CSI volume on a node. The controller creates
// the object, and the kubelet reads it.
func AttachmentName(driver, handle, node string) string {
	return fmt.Sprintf("csi-%x", sha256.Sum256([]byte(handle+driver+node)))
}
