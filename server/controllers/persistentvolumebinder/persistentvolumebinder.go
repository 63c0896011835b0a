// Package persistentvolumebinder binds PersistentVolumeClaims to PersistentVolumes, asks provisioners
// for missing volumes, and releases the volumes of deleted claims.
//
// A binding consists of volume.spec.claimRef, which is written first and decides, and
// claim.spec.volumeName. Either can be set by a user to choose the other side. Claims whose class
// waits for the first consumer are bound when the scheduler has reserved a volume for them, or has
// selected a node for a new one, or when a pod is on a node without the scheduler's help.
//
// Upstream's controller looks at all objects every 15 seconds. This one finds what a change affects
// with indexes, so that nothing is repeated.
package persistentvolumebinder

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/pods"
)

type reconciler struct {
	client kubernetes.Interface
	events record.EventRecorder
	clock  clock.PassiveClock
	// builtIn is the provisioner that is known to run. It explains its delays itself.
	builtIn string

	claims, volumes, pods cache.Indexer
	classes               storagelisters.StorageClassLister
	nodes                 corelisters.NodeLister

	// wroteClaims and wroteVolumes delay decisions until the caches contain the controller's own
	// writes.
	wroteClaims, wroteVolumes *expectations.Tracker
	// busy contains the claims and volumes that a worker is binding.
	busy       busy
	notices    notices
	placements placements
	recyclers  recyclers
}

// New returns the controller. Its keys are those of claims and volumes. builtIn is the name of the provisioner
// that runs in this process, "" if there is none.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock, builtIn string) (reconcile.Controller, error) {
	claim, vol, pod, class, node := f.PersistentVolumeClaims(), f.PersistentVolumes(), f.Pods(), f.StorageClasses(), f.Nodes()
	r := &reconciler{
		client: client, events: events, clock: clk, builtIn: builtIn,
		claims: claim.Informer().GetIndexer(), volumes: vol.Informer().GetIndexer(), pods: pod.Informer().GetIndexer(),
		classes: class.Lister(), nodes: node.Lister(),
		notices: notices{clock: clk}, placements: placements{clock: clk},
	}
	r.wroteClaims, r.wroteVolumes = expectations.New(r.claims), expectations.New(r.volumes)
	return reconcile.Controller{
		Name: "persistentvolume-binder", Reconciler: r, Workers: 4,
		Sources: []reconcile.Source{
			reconcile.Watch(claim.Informer(), r.onClaim),
			reconcile.Watch(vol.Informer(), r.onVolume),
			reconcile.Watch(class.Informer(), r.onClass),
			reconcile.Watch(pod.Informer(), r.onPod),
			reconcile.Watch(node.Informer(), r.onNode),
		},
	}, errors.Join(volumes.AddIndex(vol.Informer()), pods.AddIndexers(pod.Informer()), addPendingIndex(claim.Informer()))
}

// busyDelay is the time after which to look again at an object that another worker is binding.
const busyDelay = 10 * time.Millisecond

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	if !r.busy.take(key) {
		return reconcile.Result{RequeueAfter: busyDelay}, nil
	}
	defer r.busy.leave(key)
	if strings.Contains(key, "/") {
		return r.syncClaim(ctx, key)
	}
	return r.syncVolume(ctx, key)
}

// errBusy makes the engine retry soon, like after any conflict.
var errBusy = apierrors.NewConflict(corev1.Resource("persistentvolumes"), "", errors.New("another claim or volume is being bound"))

// get returns an object of a cache, or nil.
func get[T any](ix cache.Indexer, key string) *T {
	obj, _, _ := ix.GetByKey(key) // never fails
	typed, _ := obj.(*T)
	return typed
}

func claimKey(ref *corev1.ObjectReference) string { return ref.Namespace + "/" + ref.Name }

func (r *reconciler) onClaim(old, new *corev1.PersistentVolumeClaim, enqueue func(string)) {
	c := cmp.Or(new, old)
	enqueue(reconcile.Key(c))
	if new != nil && (old == nil || old.Spec.VolumeName == new.Spec.VolumeName) {
		return
	}
	// The volumes that refer to the claim are bound or released now.
	list, _ := volumes.OfClaim(r.volumes, c.Namespace, c.Name) // fails only without the index
	for _, v := range list {
		enqueue(v.Name)
	}
}

func (r *reconciler) onVolume(old, new *corev1.PersistentVolume, enqueue func(string)) {
	for _, v := range []*corev1.PersistentVolume{old, new} {
		if v != nil && v.Spec.ClaimRef != nil {
			enqueue(claimKey(v.Spec.ClaimRef))
		}
	}
	new = cmp.Or(new, old)
	enqueue(new.Name)
	r.enqueuePending(requesting(new.Name), enqueue)
}

func (r *reconciler) onClass(_, new *storagev1.StorageClass, enqueue func(string)) {
	if new == nil {
		return
	}
	r.enqueuePending(ofClass(new.Name), enqueue)
	if isDefault(new) {
		r.enqueuePending(withoutClass, enqueue)
	}
}

// onPod queues the pending claims of a new pod, whose events name the pod, and the volume that a pod
// recycles.
func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	if old == nil {
		r.enqueueClaims(new, enqueue)
	}
	new = cmp.Or(new, old)
	if name, ok := recycledBy(new); ok {
		enqueue(name)
	}
}

func (r *reconciler) enqueueClaims(p *corev1.Pod, enqueue func(string)) {
	for name := range volumes.Claims(p) {
		c := get[corev1.PersistentVolumeClaim](r.claims, p.Namespace+"/"+name)
		if c != nil && isPending(c) {
			enqueue(reconcile.Key(c))
		}
	}
}

// onNode queues the claims whose volume was to be created on a node that was deleted, and those of pods that name a new
// node.
func (r *reconciler) onNode(old, new *corev1.Node, enqueue func(string)) {
	switch {
	case new == nil:
		r.enqueuePending(onNode(old.Name), enqueue)
	case old == nil:
		list, _ := pods.OnNode(r.pods, new.Name) // fails only without the index
		for _, p := range list {
			r.enqueueClaims(p, enqueue)
		}
	}
}

func isPending(c *corev1.PersistentVolumeClaim) bool {
	return c.DeletionTimestamp == nil && !metav1.HasAnnotation(c.ObjectMeta, volume.AnnBindCompleted)
}
