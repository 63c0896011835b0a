package volumesnapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
)

var errForeign = errors.New("this is not a local volume, and snapshots of others need the snapshot controller of kubernetes-csi, which is not installed")

func contentName(s *object) string {
	return cmp.Or(s.Spec.Source.Content, "snapcontent-"+string(s.UID))
}

func (r *reconciler) reconcileSnapshot(ctx context.Context, key string) (reconcile.Result, error) {
	namespace, name, _ := strings.Cut(key, "/")
	s, err := r.get(ctx, volumeSnapshots, namespace, name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if s.DeletionTimestamp != nil {
		return r.finalize(ctx, s)
	}
	installed, err := reconcile.IsInstalled(ctx, r.Client, "snapshot-controller")
	if err != nil {
		return reconcile.Result{}, err
	}
	// The installed controller cannot create the content for a volume without a CSI driver, but goes on with one that exists.
	c, err := r.bind(ctx, s)
	installed = installed || isTaken(s)
	switch {
	case installed && (err == nil || errors.Is(err, errForeign)):
		return reconcile.Result{}, nil
	case installed:
		return reconcile.Result{RequeueAfter: 6 * retryPeriod}, nil
	case err != nil:
		return r.report(ctx, volumeSnapshots, s, status{}, err)
	}
	shown := status{Ready: c.Status.Ready, Content: c.Name, Error: c.Status.Error}
	if c.Status.Ready {
		shown.Time, shown.Size = c.created().UTC().Format(time.RFC3339), c.size().String()
	}
	return r.report(ctx, volumeSnapshots, s, shown, nil)
}

// isTaken reports whether a snapshot is the business of the common snapshot controller alone, which may have another name,
// run outside of the cluster, or have been removed. Its status must stay: no claim can be made from a snapshot that is not ready.
func isTaken(s *object) bool {
	return !slices.Contains(s.Finalizers, finalizer) &&
		slices.ContainsFunc(s.Finalizers, func(f string) bool { return strings.HasPrefix(f, commonPrefix) })
}

func (o *object) created() time.Time {
	nanoseconds, _ := o.Status.Time.(int64)
	return time.Unix(0, nanoseconds)
}

func (o *object) size() *resource.Quantity {
	bytes, _ := o.Status.Size.(int64)
	return resource.NewQuantity(bytes, resource.BinarySI)
}

// bind returns the content of a snapshot, which it creates if need be. The content decides whom it belongs to.
func (r *reconciler) bind(ctx context.Context, s *object) (*object, error) {
	c, err := r.get(ctx, contents, "", contentName(s))
	if apierrors.IsNotFound(err) && s.Spec.Source.Content == "" && s.Status.Content == "" {
		c, err = r.createContent(ctx, s)
	}
	if err != nil {
		return nil, err
	}
	switch ref := c.Spec.Snapshot; {
	case ref.Namespace != s.Namespace || ref.Name != s.Name || cmp.Or(ref.UID, s.UID) != s.UID:
		return nil, fmt.Errorf("VolumeSnapshotContent %s belongs to another snapshot", c.Name)
	case c.Spec.Driver != volumeapi.Provisioner:
		return nil, errForeign
	case ref.UID == "":
		err = r.patch(ctx, contents, c, fields{"spec": fields{"volumeSnapshotRef": fields{"uid": s.UID}}})
	}
	if err == nil && reconcile.NeedsFinalizer(s, finalizer) {
		err = r.toggleFinalizer(ctx, volumeSnapshots, s)
	}
	return c, err
}

func (r *reconciler) createContent(ctx context.Context, s *object) (*object, error) {
	claim, err := r.Informers.PersistentVolumeClaims().Lister().PersistentVolumeClaims(s.Namespace).Get(s.Spec.Source.Claim)
	if err != nil {
		return nil, err
	}
	v, err := r.Informers.PersistentVolumes().Lister().Get(claim.Spec.VolumeName)
	if err != nil || v.Spec.ClaimRef == nil || v.Spec.ClaimRef.UID != claim.UID {
		return nil, fmt.Errorf("PVC %s is not bound yet", claim.Name)
	}
	if !volumeapi.IsLocal(v) {
		return nil, errForeign
	}
	own, err := r.ownClasses(ctx)
	i := slices.IndexFunc(own, func(c *object) bool {
		return c.Name == s.Spec.ClassName || s.Spec.ClassName == "" && (c.Annotations[defaultClass] == "true" || len(own) == 1)
	})
	if i < 0 {
		return nil, cmp.Or(err, fmt.Errorf("there is no VolumeSnapshotClass %s with the driver %s", cmp.Or(s.Spec.ClassName, "that is the default"), volumeapi.Provisioner))
	}
	if reconcile.NeedsFinalizer(s, finalizer) {
		reconcile.ToggleFinalizer(s, finalizer)
	}
	if err := r.patch(ctx, volumeSnapshots, s, fields{"spec": fields{"volumeSnapshotClassName": own[i].Name}}); err != nil {
		return nil, err
	}
	c := &object{Name: contentName(s), Finalizers: []string{finalizer}, Spec: spec{
		class: own[i].class, ClassName: own[i].Name,
		Snapshot: corev1.ObjectReference{APIVersion: groupVersion.String(), Kind: "VolumeSnapshot", Namespace: s.Namespace, Name: s.Name, UID: s.UID},
	}}
	c.Spec.Source.Volume = v.Name
	return c, r.create(ctx, contents, "VolumeSnapshotContent", c)
}

// finalize lets a deleted snapshot go, with its content unless that is retained.
func (r *reconciler) finalize(ctx context.Context, s *object) (reconcile.Result, error) {
	if !reconcile.AwaitsFinalizer(s, finalizer) {
		return reconcile.Result{}, nil
	}
	claims, _ := r.Informers.PersistentVolumeClaims().Lister().PersistentVolumeClaims(s.Namespace).List(labels.Everything()) // a cache, which never fails
	if s.Status.Ready && slices.ContainsFunc(claims, func(c *corev1.PersistentVolumeClaim) bool { return c.Spec.VolumeName == "" && sourceOf(c) == s.Name }) {
		return reconcile.Result{RequeueAfter: retryPeriod}, nil
	}
	c, err := r.get(ctx, contents, "", contentName(s))
	if err == nil && c.Spec.Snapshot.UID == s.UID && c.Spec.DeletionPolicy == "Delete" && c.Spec.Driver == volumeapi.Provisioner {
		err = r.Dynamic.Resource(contents).Delete(ctx, c.Name, *metav1.NewRVDeletionPrecondition(c.ResourceVersion))
	}
	if reconcile.IgnoreNotFound(err) != nil {
		return reconcile.Result{}, err
	}
	return reconcile.Result{}, reconcile.IgnoreNotFound(r.toggleFinalizer(ctx, volumeSnapshots, s))
}

// sourceOf returns the name of the snapshot in its own namespace that a claim is made from, "" if there is none.
func sourceOf(c *corev1.PersistentVolumeClaim) string {
	if ref := c.Spec.DataSourceRef; ref != nil && ref.Kind == "VolumeSnapshot" && ptr.Deref(ref.APIGroup, "") == groupVersion.Group && ptr.Deref(ref.Namespace, c.Namespace) == c.Namespace {
		return ref.Name
	}
	return ""
}

// Populate returns the transfer, without its place, that fills the volume of a claim. It is zero unless that is made from a snapshot.
func (c Config) Populate(ctx context.Context, claim *corev1.PersistentVolumeClaim) (t volumedata.Transfer, err error) {
	if sourceOf(claim) == "" {
		return t, nil
	}
	s, err := c.get(ctx, volumeSnapshots, claim.Namespace, sourceOf(claim))
	if err != nil {
		return t, err
	}
	content, err := c.get(ctx, contents, "", contentName(s))
	switch {
	case err != nil || content.Spec.Snapshot.UID != s.UID || !content.Status.Ready || content.DeletionTimestamp != nil:
		return t, fmt.Errorf("VolumeSnapshot %s is not ready to use", s.Name)
	case content.Spec.Driver != volumeapi.Provisioner:
		return t, fmt.Errorf("VolumeSnapshot %s is not that of a local volume", s.Name)
	case content.size().Cmp(*claim.Spec.Resources.Requests.Storage()) > 0:
		return t, fmt.Errorf("the volume must be at least as large as its source, %s", content.size())
	}
	generation, failed := c.Repositories.Generation()
	t = volumedata.NewTransfer(volumedata.Restore, generation, volumedata.Place{})
	t.Empty, t.From.Time = true, content.created()
	t.From.Source, err = parseHandle(content.Status.Handle)
	return t, cmp.Or(err, failed)
}
