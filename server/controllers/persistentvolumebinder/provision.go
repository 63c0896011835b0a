package persistentvolumebinder

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/storage/volume"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/nodes"
)

// inTree is the prefix of provisioners that were part of Kubernetes.
const inTree = "kubernetes.io/"

// drivers are the CSI drivers that replace in-tree provisioners.
var drivers = map[string]string{
	"kubernetes.io/aws-ebs":         "ebs.csi.aws.com",
	"kubernetes.io/azure-disk":      "disk.csi.azure.com",
	"kubernetes.io/azure-file":      "file.csi.azure.com",
	"kubernetes.io/cinder":          "cinder.csi.openstack.org",
	"kubernetes.io/gce-pd":          "pd.csi.storage.gke.io",
	"kubernetes.io/portworx-volume": "pxd.portworx.com",
	"kubernetes.io/vsphere-volume":  "csi.vsphere.vmware.com",
}

// provision asks the provisioner of the claim's class for a volume. The provisioner creates it with a
// reference to the claim, which binds them.
func (r *reconciler) provision(ctx context.Context, c *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	if moved, err := r.leaveDeletedNode(ctx, c); moved || err != nil {
		return reconcile.Result{}, err
	}
	class, err := r.freshClasses(ctx).Get(volume.GetPersistentVolumeClaimClass(c))
	if err != nil {
		return r.wait(c, corev1.EventTypeWarning, "ProvisioningFailed", err.Error()), nil
	}
	provisioner := cmp.Or(drivers[class.Provisioner], class.Provisioner)
	if strings.HasPrefix(provisioner, inTree) {
		return r.wait(c, corev1.EventTypeWarning, "ProvisioningFailed", "no volume plugin matched name: "+provisioner), nil
	}
	if c.Annotations[volume.AnnStorageProvisioner] != provisioner {
		c = c.DeepCopy()
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnStorageProvisioner, provisioner)
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnBetaStorageProvisioner, provisioner)
		_, err := r.updateClaim(ctx, c)
		return reconcile.Result{}, err // its event continues
	}
	if provisioner == r.builtIn {
		return reconcile.Result{}, nil
	}
	return r.wait(c, corev1.EventTypeNormal, "ExternalProvisioning", fmt.Sprintf("Waiting for a volume to be created either by the external provisioner '%s' "+
		"or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.", provisioner)), nil
}

// leaveDeletedNode lets the scheduler select another node if the selected one was deleted before it
// had a volume for the claim.
func (r *reconciler) leaveDeletedNode(ctx context.Context, c *corev1.PersistentVolumeClaim) (bool, error) {
	node := c.Annotations[volume.AnnSelectedNode]
	if node == "" {
		return false, nil
	}
	if _, err := nodes.Get(ctx, r.nodes, r.client, node); !apierrors.IsNotFound(err) {
		return false, err
	}
	c = c.DeepCopy()
	delete(c.Annotations, volume.AnnSelectedNode)
	_, err := r.updateClaim(ctx, c)
	return true, err
}

// assignDefaultClass gives a claim without a class the default class, if there is one now.
func (r *reconciler) assignDefaultClass(ctx context.Context, c *corev1.PersistentVolumeClaim) (bool, error) {
	if volume.PersistentVolumeClaimHasClass(c) {
		return false, nil
	}
	classes, err := r.classes.List(labels.Everything())
	if err != nil {
		return false, err
	}
	classes = slices.DeleteFunc(classes, func(s *storagev1.StorageClass) bool { return !isDefault(s) })
	if len(classes) == 0 {
		return false, nil
	}
	newest := slices.MinFunc(classes, func(a, b *storagev1.StorageClass) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
	c = c.DeepCopy()
	c.Spec.StorageClassName = &newest.Name
	_, err = r.updateClaim(ctx, c)
	return true, err
}

func isDefault(s *storagev1.StorageClass) bool {
	return s.Annotations["storageclass.kubernetes.io/is-default-class"] == "true" ||
		s.Annotations["storageclass.beta.kubernetes.io/is-default-class"] == "true"
}
