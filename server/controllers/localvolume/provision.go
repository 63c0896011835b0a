package localvolume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/nodes"
)

// The time between attempts while a node copies a volume, while it cannot create one, and
// while k3s' own provisioner is installed.
const (
	copyPoll  = 2 * time.Second
	nodePoll  = 10 * time.Second
	rivalPoll = time.Minute
)

// errCopying means that the node is still working on the volume.
var errCopying = errors.New("the volume is being copied")

// hopelessError means that a retry does not help until the claim or its class changes.
type hopelessError struct{ error }

// reconcileClaim creates the volume of a claim, or changes its size.
func (r *reconciler) reconcileClaim(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	claim, err := r.claims.PersistentVolumeClaims(ns).Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	switch {
	case isWaiting(claim):
		return r.provision(ctx, claim)
	case mayGrow(claim):
		return r.grow(ctx, claim)
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	name := volumeapi.NameFor(claim)
	if _, err := r.volumes.Get(name); err == nil {
		return reconcile.Result{}, nil // the binder binds it
	}
	class, err := r.classes.Get(volume.GetPersistentVolumeClaimClass(claim))
	if err != nil {
		return reconcile.Result{}, err
	}
	if ours, err := r.serves(ctx, class); err != nil || !ours {
		return reconcile.Result{RequeueAfter: rivalPoll}, err
	}
	pv, err := r.createDirectory(ctx, claim, class, name)
	switch {
	case errors.Is(err, errCopying):
		return reconcile.Result{RequeueAfter: copyPoll}, nil
	case err != nil:
		return r.failed(ctx, claim, class, err)
	case pv == nil:
		return reconcile.Result{}, nil // the scheduler has not selected a node yet
	}
	if _, err := r.client.CoreV1().PersistentVolumes().Create(ctx, pv, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return reconcile.Result{}, fmt.Errorf("create the volume of PVC %s: %w", reconcile.Key(claim), err)
	}
	r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeNormal, "ProvisioningSucceeded", "Successfully provisioned volume %s", name)
	return reconcile.Result{}, nil
}

// createDirectory creates the directory for a volume on the node that the scheduler has selected, and
// returns the PersistentVolume for it, nil if there is no such node yet.
func (r *reconciler) createDirectory(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, name string) (*corev1.PersistentVolume, error) {
	params, err := parametersOf(class)
	if err != nil {
		return nil, hopelessError{err}
	}
	node, err := r.selectedNode(ctx, claim, class)
	if node == nil {
		return nil, err
	}
	req := volumeapi.Request{
		Parent: params.path, Name: volumedata.DirectoryName(claim.Namespace, claim.Name, name),
		Size: claim.Spec.Resources.Requests.Storage().Value(), Quota: r.quota(claim.Namespace, class.Name), Record: volumeapi.RecordOf(claim, nil),
	}
	var fill volumedata.Transfer
	if r.data.Populate != nil {
		fill, err = r.data.Populate(ctx, claim)
	}
	if err == nil && fill.ID == "" {
		req.Source, err = r.source(claim, node)
	}
	if err != nil {
		return nil, err
	}
	resp, err := r.api.Ensure(ctx, node.Name, req)
	if err != nil {
		return nil, err
	}
	if resp.Copying {
		return nil, errCopying
	}
	if ignored := r.ignored(ctx, class, params); ignored != "" {
		r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeWarning, "ParameterIgnored", "%s has no effect: the volume is in %s", ignored, resp.Path)
	}
	pv := volumeapi.NewVolume(name, claim, node, resp.Path)
	// Users of local-path-provisioner ask for this with these annotations.
	if strings.EqualFold(cmp.Or(claim.Annotations["volumeType"], class.Annotations["defaultVolumeType"]), "hostPath") {
		volumeapi.MakeHostPath(pv)
	}
	pv.Spec.PersistentVolumeReclaimPolicy = ptr.Deref(class.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)
	if params.skipTrash {
		pv.Annotations[volumeapi.AnnotationTrash] = "false"
	}
	if fill.ID != "" {
		fill.To = volumedata.Place{Node: node.Name, Area: volumedata.Restores, Name: req.Name}
		volumedata.SetStatus(pv, volumedata.Status{Transfer: fill})
	}
	return pv, nil
}

// selectedNode returns the node for a claim's volume, nil if the scheduler has not selected one yet.
func (r *reconciler) selectedNode(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (*corev1.Node, error) {
	if ptr.Deref(claim.Spec.VolumeMode, corev1.PersistentVolumeFilesystem) == corev1.PersistentVolumeBlock {
		return nil, hopelessError{errors.New("local volumes are directories, volumeMode Block is not supported")}
	}
	selected := claim.Annotations[volume.AnnSelectedNode]
	if selected == "" {
		if ptr.Deref(class.VolumeBindingMode, storagev1.VolumeBindingImmediate) == storagev1.VolumeBindingImmediate {
			return nil, hopelessError{errors.New("a local volume is created on the node of its first pod: use a class with volumeBindingMode WaitForFirstConsumer")}
		}
		return nil, nil
	}
	node, err := nodes.Get(ctx, r.nodes, r.client, selected)
	if apierrors.IsNotFound(err) {
		return nil, volumeapi.Errorf(volumeapi.StatusRefused, "node %s no longer exists", selected)
	}
	if err != nil {
		return nil, err
	}
	return node, nil
}

// quota returns how many bytes the claims of a class in a namespace may request, 0 for no limit.
func (r *reconciler) quota(namespace, class string) (least int64) {
	quotas, _ := r.quotas.ResourceQuotas(namespace).List(labels.Everything()) // a cache, which never fails
	for _, q := range quotas {
		if q.Spec.ScopeSelector != nil || len(q.Spec.Scopes) > 0 { // it does not apply to all claims
			continue
		}
		for _, name := range []corev1.ResourceName{corev1.ResourceRequestsStorage, corev1.ResourceName(class + ".storageclass.storage.k8s.io/requests.storage")} {
			if hard, ok := q.Spec.Hard[name]; ok && (least == 0 || hard.Value() < least) {
				least = hard.Value()
			}
		}
	}
	return least
}

// source returns the directory from which a claim's volume is copied, "" for an empty volume.
func (r *reconciler) source(claim *corev1.PersistentVolumeClaim, node *corev1.Node) (string, error) {
	source := claim.Spec.DataSourceRef
	if source == nil {
		return "", nil
	}
	if source.Kind != "PersistentVolumeClaim" || ptr.Deref(source.APIGroup, "") != "" || ptr.Deref(source.Namespace, claim.Namespace) != claim.Namespace {
		return "", hopelessError{fmt.Errorf("a local volume can only be copied from a PVC or a VolumeSnapshot in the same namespace, not from a %s", source.Kind)}
	}
	from, err := r.claims.PersistentVolumeClaims(claim.Namespace).Get(source.Name)
	if err != nil {
		return "", fmt.Errorf("read the source PVC: %w", err)
	}
	if from.Spec.VolumeName == "" {
		return "", fmt.Errorf("the source PVC %s has no volume yet", from.Name)
	}
	pv, err := r.volumes.Get(from.Spec.VolumeName)
	if err != nil {
		return "", fmt.Errorf("read the volume to copy: %w", err)
	}
	switch {
	case !volumeapi.IsLocal(pv) || pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != from.UID:
		return "", hopelessError{fmt.Errorf("PVC %s has no local volume to copy", from.Name)}
	case pv.Annotations[volumedata.AnnotationUnavailable] != "":
		return "", fmt.Errorf("PVC %s is %s", from.Name, pv.Annotations[volumedata.AnnotationUnavailable])
	case pv.Spec.Capacity.Storage().Cmp(*claim.Spec.Resources.Requests.Storage()) > 0:
		return "", hopelessError{fmt.Errorf("the volume must be at least as large as its source, %s", pv.Spec.Capacity.Storage())}
	case volume.CheckNodeAffinity(pv, node.Labels) != nil:
		return "", volumeapi.Errorf(volumeapi.StatusRefused, "the volume to copy is on node %s, not on %s", volumeapi.HostnameOf(pv), node.Name)
	}
	return volumeapi.PathOf(pv), nil
}

// failed reports why a claim has no volume, and lets the scheduler select another node if this one does
// not provide it.
func (r *reconciler) failed(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, cause error) (reconcile.Result, error) {
	r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeWarning, "ProvisioningFailed", "failed to provision volume with StorageClass %q: %v", class.Name, cause)
	if _, ok := errors.AsType[hopelessError](cause); ok {
		return reconcile.Result{}, nil
	}
	if status := volumeapi.StatusOf(cause); status == 0 && claim.Spec.DataSourceRef != nil && claim.Spec.DataSourceRef.Kind == "VolumeSnapshot" {
		return reconcile.Result{RequeueAfter: copyPoll}, nil
	} else if status == 0 {
		return reconcile.Result{}, cause
	} else if status != volumeapi.StatusRefused {
		// Nothing in the cluster changes when somebody mounts the disk, or purges its trash.
		return reconcile.Result{RequeueAfter: nodePoll}, nil
	}
	patch := fmt.Sprintf(`{"metadata":{"resourceVersion":%q,"annotations":{%q:null}}}`, claim.ResourceVersion, volume.AnnSelectedNode)
	_, err := r.client.CoreV1().PersistentVolumeClaims(claim.Namespace).Patch(ctx, claim.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}
