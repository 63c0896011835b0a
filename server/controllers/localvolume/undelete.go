package localvolume

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/controllers/reconcile"
)

// diskPoll is the time between requests to a node on which a disk is missing.
const diskPoll = 10 * time.Minute

// onNode enqueues the nodes that are ready when this server becomes the leader, and those that get ready later.
func onNode(old, node *corev1.Node, enqueue func(string)) {
	if node != nil && nodeutil.IsReady(node) && (old == nil || !nodeutil.IsReady(old)) {
		enqueue(node.Name)
	}
}

// reconcileTrash takes the volumes out of a node's trash that the cluster still has. That happens when it returns
// to a time before their deletion, by a restore or a recovery. A pod would fetch its volume itself, but
// without one, the volume would expire.
func (r *reconciler) reconcileTrash(ctx context.Context, name string) (reconcile.Result, error) {
	node, err := r.nodes.Get(name)
	if err != nil || !nodeutil.IsReady(node) {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	wanted := map[string]bool{}
	all, _ := r.volumes.List(labels.Everything()) // a cache, which never fails
	for _, v := range all {
		if volumeapi.IsLocal(v) && volumeapi.HostnameOf(v) == volumeapi.Hostname(node) && !volumeapi.IsReclaimed(v) {
			wanted[v.Name] = true
		}
	}
	if len(wanted) == 0 {
		return reconcile.Result{}, nil
	}
	inventory, err := r.api.Inventory(ctx, name)
	if err != nil {
		return reconcile.Result{}, err
	}
	for _, v := range inventory.Volumes {
		if !v.Deleted.IsZero() && wanted[v.Name] {
			delete(wanted, v.Name)
			if err := r.undelete(ctx, name, v); err != nil {
				return reconcile.Result{}, fmt.Errorf("take volume %s out of the trash: %w", v.Name, err)
			}
		}
	}
	if inventory.Incomplete {
		return reconcile.Result{RequeueAfter: diskPoll}, nil
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) undelete(ctx context.Context, node string, trashed volumeapi.Volume) error {
	// The cache may be older than the node's answer.
	v, err := r.client.CoreV1().PersistentVolumes().Get(ctx, trashed.Name, metav1.GetOptions{})
	if err != nil || volumeapi.IsReclaimed(v) {
		return reconcile.IgnoreNotFound(err)
	}
	if _, err := r.api.Undelete(ctx, node, trashed.Path); err != nil {
		return err
	}
	r.events.Eventf(volumeRef(v), corev1.EventTypeNormal, "VolumeUndeleted", "The volume was in the trash of node %s, and is back because the cluster still has it", node)
	return nil
}

func volumeRef(v *corev1.PersistentVolume) *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolume", Name: v.Name, UID: v.UID, ResourceVersion: v.ResourceVersion}
}
