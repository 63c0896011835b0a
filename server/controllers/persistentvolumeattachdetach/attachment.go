package persistentvolumeattachdetach

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// volumeName returns the name of a volume in the status of nodes.
func volumeName(v *corev1.PersistentVolume) corev1.UniqueVolumeName {
	return volumes.CSIName(volumes.Attachable(v))
}

// isInUse reports whether the node may have mounted the attachment's volume.
func isInUse(n *corev1.Node, a *storagev1.VolumeAttachment) bool {
	return slices.ContainsFunc(n.Status.VolumesInUse, func(name corev1.UniqueVolumeName) bool {
		driver, handle, ok := strings.Cut(strings.TrimPrefix(string(name), volumes.CSIPrefix), "^")
		return ok && volumes.AttachmentName(driver, handle, n.Name) == a.Name
	})
}

// isOurs reports whether this controller, or upstream's, has created the attachment.
func isOurs(a *storagev1.VolumeAttachment) bool {
	return a.Spec.Source.PersistentVolumeName != nil && strings.HasPrefix(a.Name, "csi-") && len(a.Name) == len("csi-")+2*sha256.Size
}

// attach requests that a volume is attached to the node, unless it may only be attached to one node and is
// attached to another.
func (r *reconciler) attach(ctx context.Context, s *state, name string, n *need) error {
	if s.node == nil {
		return nil
	}
	if others, err := r.reserve(s.name, name, n.volume); err != nil || len(others) > 0 {
		r.reportOnce(s, name, "elsewhere", func() { r.reportMultiAttach(n, others) })
		return err
	}
	driver, _ := volumes.Attachable(n.volume)
	_, err := r.client.StorageV1().VolumeAttachments().Create(ctx, &storagev1.VolumeAttachment{
		Name: name,
		Spec: storagev1.VolumeAttachmentSpec{
			Attacher: driver, NodeName: s.name, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: &n.volume.Name},
		},
	}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		r.forget(name)
		return fmt.Errorf("attach volume %s to node %s: %w", n.volume.Name, s.name, err)
	}
	return nil
}

// Attacher stands in for the attacher of a CSI driver, which volumes of the built-in iSCSI driver lack.
var Attacher = identity.Account("skiff-iscsi-attacher")

// confirm reports a volume as attached if no driver has to do that.
func (r *reconciler) confirm(ctx context.Context, a *storagev1.VolumeAttachment) error {
	if a.Spec.Attacher != volumes.ISCSIDriver || a.Status.Attached || a.DeletionTimestamp != nil {
		return nil
	}
	a = a.DeepCopy()
	a.Status.Attached = true
	_, err := r.client.StorageV1().VolumeAttachments().UpdateStatus(identity.With(ctx, Attacher), a, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

func (r *reconciler) detach(ctx context.Context, a *storagev1.VolumeAttachment) error {
	err := r.client.StorageV1().VolumeAttachments().Delete(ctx, a.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(a.UID))})
	if err := reconcile.IgnoreGone(err); err != nil {
		return fmt.Errorf("detach volume %s from node %s: %w", *a.Spec.Source.PersistentVolumeName, a.Spec.NodeName, err)
	}
	return nil
}

// reserve allows the node to attach a volume, or returns the other nodes that the volume is attached to if
// it must not be attached to several.
func (r *reconciler) reserve(node, attachment string, v *corev1.PersistentVolume) (others []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !allowsManyNodes(v) {
		all, err := r.attachments.List(everything)
		if err != nil {
			return nil, err
		}
		// The informer has not seen the latest ones yet.
		for _, a := range append(all, slices.Collect(maps.Values(r.created))...) {
			if a.Spec.NodeName != node && a.Spec.Source.PersistentVolumeName != nil && *a.Spec.Source.PersistentVolumeName == v.Name {
				others = append(others, a.Spec.NodeName)
			}
		}
	}
	if len(others) == 0 {
		r.created[attachment] = &storagev1.VolumeAttachment{Spec: storagev1.VolumeAttachmentSpec{
			NodeName: node, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: &v.Name},
		}}
	}
	return others, nil
}

// forget removes what is known about an attachment that does not exist.
func (r *reconciler) forget(attachment string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unneeded, attachment)
	delete(r.created, attachment)
}

func allowsManyNodes(v *corev1.PersistentVolume) bool {
	modes := v.Spec.AccessModes
	if v.Spec.ISCSI != nil && ptr.Deref(v.Spec.VolumeMode, corev1.PersistentVolumeFilesystem) == corev1.PersistentVolumeFilesystem {
		// Nodes that write to the same file system destroy it.
		return v.Spec.ISCSI.ReadOnly || slices.Contains(modes, corev1.ReadOnlyMany)
	}
	return len(modes) == 0 || slices.Contains(modes, corev1.ReadWriteMany) || slices.Contains(modes, corev1.ReadOnlyMany)
}

// reportMultiAttach tells the pods who else uses the volume. They do not learn the names of pods in other
// namespaces.
func (r *reconciler) reportMultiAttach(n *need, nodes []string) {
	var users []*corev1.Pod
	if ref := n.volume.Spec.ClaimRef; ref != nil {
		if claim, err := r.claims.PersistentVolumeClaims(ref.Namespace).Get(ref.Name); err == nil {
			users, _ = pods.UsingClaim(r.pods, claim)
		}
	}
	var names []string
	for _, p := range users {
		if slices.Contains(nodes, p.Spec.NodeName) && !isDone(p) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	why := "Volume is already exclusively attached to one node, waiting on detach before it can be attached to another node"
	if len(names) > 0 {
		why = "Volume is already used by pod(s) " + strings.Join(names, ", ")
	}
	r.event(n, corev1.EventTypeWarning, "FailedAttachVolume", fmt.Sprintf("Waiting for detach for volume %q %s", n.volume.Name, why))
}

// reportError tells the pods why their volume cannot be attached.
func (r *reconciler) reportError(s *state, a *storagev1.VolumeAttachment) {
	if e, n := a.Status.AttachError, s.needed[a.Name]; e != nil && n != nil {
		r.reportOnce(s, a.Name, e.Message, func() {
			r.event(n, corev1.EventTypeWarning, "FailedAttachVolume", fmt.Sprintf("AttachVolume.Attach failed for volume %q : %s", n.volume.Name, e.Message))
		})
	}
}

// reportOnce calls fn unless the last problem of the attachment was the same.
func (r *reconciler) reportOnce(s *state, attachment, problem string, fn func()) {
	r.mu.Lock()
	same := r.reported[s.name][attachment] == problem
	if r.reported[s.name] == nil {
		r.reported[s.name] = map[string]string{}
	}
	r.reported[s.name][attachment] = problem
	r.mu.Unlock()
	if !same {
		fn()
	}
}

// forgetProblems forgets the problems of volumes that no pod on the node needs any more. The next pod is told
// again.
func (r *reconciler) forgetProblems(s *state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.reported[s.name], func(attachment, _ string) bool { return s.needed[attachment] == nil })
	if len(r.reported[s.name]) == 0 {
		delete(r.reported, s.name)
	}
}

func (r *reconciler) event(n *need, kind, reason, message string) {
	for _, p := range n.pods {
		r.events.Event(p, kind, reason, message)
	}
}
