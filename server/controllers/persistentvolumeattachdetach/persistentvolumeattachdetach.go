// Package persistentvolumeattachdetach attaches volumes to the nodes of the pods that use them. For each
// volume and node, it creates a VolumeAttachment, which the CSI driver's controller carries out, and it
// reports the result in the node's status. The kubelet only mounts volumes that are reported there.
//
// A volume is detached when no pod on the node needs it and the node no longer reports it as in use. If the
// node does not respond, this takes six minutes, unless an administrator declares it out of service.
//
// iSCSI volumes need no driver: for them, the controller only makes sure that a disk is not on two nodes.
//
// The controller watches VolumeAttachments and CSIDrivers only once there is a volume of one of these types.
package persistentvolumeattachdetach

import (
	"cmp"
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// maxWaitForUnmount is how long a volume stays attached to a node that is not ready and has not confirmed
// that it is unmounted.
const maxWaitForUnmount = 6 * time.Minute

// New returns the controller, whose keys are the names of nodes. startInformers starts informers that were
// requested after the start of the controllers.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock, startInformers func(context.Context)) (reconcile.Controller, error) {
	pod, node, claims, pvs := f.Pods(), f.Nodes(), f.PersistentVolumeClaims(), f.PersistentVolumes()
	if err := pods.AddIndexers(pod.Informer()); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{
		client: client, events: events, clock: clk, needed: make(chan struct{}), unneeded: map[string]time.Time{}, reported: map[string]map[string]string{}, created: map[string]*storagev1.VolumeAttachment{},
		pods: pod.Informer().GetIndexer(), nodes: node.Lister(), claims: claims.Lister(), volumes: pvs.Lister(),
	}
	return reconcile.Controller{
		Name: "persistentvolume-attach-detach", Reconciler: r, Workers: 4,
		Sources: []reconcile.Source{
			reconcile.Watch(pvs.Informer(), r.onVolume),
			reconcile.Watch(pod.Informer(), onPod),
			reconcile.Watch(node.Informer(), onNode),
			reconcile.Watch(claims.Informer(), r.onClaim),
		},
		Start: func(ctx context.Context, enqueue reconcile.Enqueue) error {
			return r.watchAttachments(ctx, f, startInformers, enqueue)
		},
	}, nil
}

type reconciler struct {
	client  kubernetes.Interface
	events  record.EventRecorder
	clock   clock.PassiveClock
	pods    cache.Indexer
	nodes   corelisters.NodeLister
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister

	// needed is closed when there is a volume that may have to be attached.
	needed chan struct{}
	once   sync.Once

	mu sync.Mutex
	// attachments and drivers are nil until they are needed and complete.
	attachments storagelisters.VolumeAttachmentLister
	drivers     storagelisters.CSIDriverLister
	// unneeded has the times since which attachments are not needed, by name.
	unneeded map[string]time.Time
	// reported has the last problem that was reported for an attachment, by node and name.
	reported map[string]map[string]string
	// created are attachments that the informer may not have seen yet, by name.
	created map[string]*storagev1.VolumeAttachment
}

// onVolume starts the controller's work with the first volume that may have to be attached.
func (r *reconciler) onVolume(_, new *corev1.PersistentVolume, _ func(string)) {
	if new == nil {
		return
	}
	if driver, _ := volumes.Attachable(new); driver != "" {
		r.once.Do(func() { close(r.needed) })
	}
}

// onPod looks at a node if the volumes that it needs may have changed.
func onPod(old, new *corev1.Pod, enqueue func(string)) {
	p := cmp.Or(new, old)
	if p.Spec.NodeName == "" || new != nil && old != nil && old.Spec.NodeName == new.Spec.NodeName && isDone(old) == isDone(new) {
		return
	}
	for range volumes.Claims(p) {
		enqueue(p.Spec.NodeName)
		return
	}
}

// onNode looks at a node if one of its volumes may have become ready to be detached.
func onNode(old, new *corev1.Node, enqueue func(string)) {
	switch {
	case new == nil:
		enqueue(old.Name)
	case old == nil && len(new.Status.VolumesAttached)+len(new.Status.VolumesInUse) > 0,
		old != nil && (!equality.Semantic.DeepEqual(old.Status.VolumesInUse, new.Status.VolumesInUse) ||
			!equality.Semantic.DeepEqual(old.Status.VolumesAttached, new.Status.VolumesAttached) ||
			len(new.Status.VolumesAttached) > 0 && (nodeutil.IsReady(old) != nodeutil.IsReady(new) || isOutOfService(old) != isOutOfService(new))):
		enqueue(new.Name)
	}
}

// onClaim looks at the nodes of pods whose claim was bound after them.
func (r *reconciler) onClaim(old, new *corev1.PersistentVolumeClaim, enqueue func(string)) {
	if new == nil || old == nil || old.Status.Phase == new.Status.Phase {
		return
	}
	r.enqueueUsers(new, enqueue)
}

func (r *reconciler) enqueueUsers(claim *corev1.PersistentVolumeClaim, enqueue func(string)) {
	users, _ := pods.UsingClaim(r.pods, claim) // fails only without the index
	for _, p := range users {
		if p.Spec.NodeName != "" {
			enqueue(p.Spec.NodeName)
		}
	}
}

// watchAttachments waits until there is such a volume, and then watches what belongs to it.
func (r *reconciler) watchAttachments(ctx context.Context, f informers.Factory, startInformers func(context.Context), enqueue reconcile.Enqueue) error {
	select {
	case <-r.needed:
	case <-ctx.Done():
		return nil
	}
	attachments, drivers := f.VolumeAttachments(), f.CSIDrivers()
	reg, err := attachments.Informer().AddEventHandler(r.handler(enqueue))
	if err != nil {
		return err
	}
	defer attachments.Informer().RemoveEventHandler(reg)
	enqueueAll := func() {
		nodes, _ := r.nodes.List(everything) // fails only if the cache has other objects
		for _, n := range nodes {
			enqueue(n.Name, 0)
		}
	}
	driverReg, err := drivers.Informer().AddEventHandler(driverHandler(enqueueAll))
	if err != nil {
		return err
	}
	defer drivers.Informer().RemoveEventHandler(driverReg)
	startInformers(ctx)
	if !cache.WaitFor(ctx, "", reg.HasSyncedChecker(), driverReg.HasSyncedChecker()) {
		return nil
	}
	r.mu.Lock()
	r.attachments, r.drivers = attachments.Lister(), drivers.Lister()
	r.mu.Unlock()
	enqueueAll()
	<-ctx.Done()
	return nil
}

// driverHandler calls changed if the volumes of a driver may have to be attached now, or no longer.
func driverHandler(changed func()) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerDetailedFuncs{
		AddFunc: func(_ any, initial bool) {
			if !initial {
				changed()
			}
		},
		UpdateFunc: func(old, new any) {
			if requiresAttachment(old.(*storagev1.CSIDriver)) != requiresAttachment(new.(*storagev1.CSIDriver)) {
				changed()
			}
		},
		DeleteFunc: func(any) { changed() },
	}
}

// handler looks at the node of a changed attachment. If a volume was detached, other nodes may wait for it.
func (r *reconciler) handler(enqueue reconcile.Enqueue) cache.ResourceEventHandler {
	changed := func(obj any) {
		if a, ok := obj.(*storagev1.VolumeAttachment); ok {
			enqueue(a.Spec.NodeName, 0)
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(obj any) {
			if a, ok := obj.(*storagev1.VolumeAttachment); ok {
				r.mu.Lock()
				delete(r.created, a.Name)
				r.mu.Unlock()
			}
			changed(obj)
		},
		UpdateFunc: func(_, obj any) { changed(obj) },
		DeleteFunc: func(obj any) {
			a, ok := informers.Deleted[*storagev1.VolumeAttachment](obj)
			if !ok {
				return
			}
			r.forget(a.Name)
			changed(a)
			if a.Spec.Source.PersistentVolumeName == nil {
				return
			}
			v, err := r.volumes.Get(*a.Spec.Source.PersistentVolumeName)
			if err != nil || v.Spec.ClaimRef == nil {
				return
			}
			if claim, err := r.claims.PersistentVolumeClaims(v.Spec.ClaimRef.Namespace).Get(v.Spec.ClaimRef.Name); err == nil {
				r.enqueueUsers(claim, func(node string) { enqueue(node, 0) })
			}
		},
	}
}

// needsAttachment reports whether volumes of a CSI driver must be attached.
func needsAttachment(drivers storagelisters.CSIDriverLister, name string) (bool, error) {
	d, err := drivers.Get(name)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	return err == nil && requiresAttachment(d), err
}

func requiresAttachment(d *storagev1.CSIDriver) bool { return ptr.Deref(d.Spec.AttachRequired, true) }
