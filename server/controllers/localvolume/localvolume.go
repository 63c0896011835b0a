// Package localvolume provides the volumes of the built-in storage class. It creates, resizes and deletes
// directories on the nodes through their API, so that nodes need no access to persistent volumes. For the
// binder, it is an external provisioner like any other.
//
//	selected node (scheduler) ──► directory on the node  ──► PersistentVolume ──► bound (binder)
//	released volume (binder)  ──► directory in the trash ──► PersistentVolume deleted
package localvolume

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
)

// Provisioner is the provisioner of the built-in storage class.
const Provisioner = volumeapi.Provisioner

// workers is the number of concurrent requests to nodes. Some of them may take seconds.
const workers = 8

// Data connects the controllers to the copies of volumes. It may be zero.
type Data struct {
	Nodes volumedata.Client
	// Populate returns the transfer that fills a claim from a snapshot, a zero one for other claims.
	Populate func(context.Context, *corev1.PersistentVolumeClaim) (volumedata.Transfer, error)
}

// New returns the controllers for claims, for volumes, and for the trash of nodes.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, nodes volumeapi.Nodes, data Data) []reconcile.Controller {
	claims, volumes, classes := f.PersistentVolumeClaims(), f.PersistentVolumes(), f.StorageClasses()
	r := &reconciler{
		client: client, claims: claims.Lister(), volumes: volumes.Lister(), classes: classes.Lister(), nodes: f.Nodes().Lister(),
		quotas: f.ResourceQuotas().Lister(), api: volumeapi.Client{Nodes: nodes}, events: events, data: data,
	}
	reads := []cache.SharedIndexInformer{classes.Informer(), f.Nodes().Informer(), volumes.Informer(), f.ResourceQuotas().Informer()}
	return []reconcile.Controller{
		{
			Name: "local-volume-provisioner", Reconciler: reconcile.Func(r.reconcileClaim), Workers: workers, Reads: reads,
			Sources: []reconcile.Source{reconcile.Watch(claims.Informer(), func(_, c *corev1.PersistentVolumeClaim, enqueue func(string)) {
				if c != nil && (isWaiting(c) || mayGrow(c)) {
					enqueue(reconcile.Key(c))
				}
			})},
		},
		{
			Name: "local-volume-remover", Reconciler: reconcile.Func(r.reconcileVolume), Workers: workers, Reads: reads,
			Sources: []reconcile.Source{
				reconcile.Watch(volumes.Informer(), r.onVolume), reconcile.Watch(claims.Informer(), r.onClaim), reconcile.Watch(classes.Informer(), r.onClass),
			},
		},
		{
			Name: "local-volume-undeleter", Reconciler: reconcile.Func(r.reconcileTrash), Workers: workers, Reads: reads,
			Sources: []reconcile.Source{reconcile.Watch(f.Nodes().Informer(), onNode)},
		},
	}
}

type reconciler struct {
	client  kubernetes.Interface
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	classes storagelisters.StorageClassLister
	nodes   corelisters.NodeLister
	quotas  corelisters.ResourceQuotaLister
	api     volumeapi.Client
	data    Data
	events  record.EventRecorder
	// deleted has the last state of each deleted claim, by the name of its volume, until that is gone as well.
	deleted sync.Map
}

// isWaiting reports whether the claim waits for a volume of this provisioner on a selected node.
func isWaiting(c *corev1.PersistentVolumeClaim) bool {
	return c.Spec.VolumeName == "" && c.DeletionTimestamp == nil && volumeapi.Serves(c.Annotations[volume.AnnStorageProvisioner])
}

// mayGrow reports whether the claim requests more than its volume has.
func mayGrow(c *corev1.PersistentVolumeClaim) bool {
	return c.Status.Phase == corev1.ClaimBound && c.Spec.Resources.Requests.Storage().Cmp(*c.Status.Capacity.Storage()) > 0
}

// preconditions make a write fail if the object has changed or was replaced.
func preconditions(o metav1.Object) *metav1.Preconditions {
	uid := o.GetUID()
	return &metav1.Preconditions{UID: &uid}
}
