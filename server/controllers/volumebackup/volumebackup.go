// Package volumebackup backs up the data of local volumes, keeps their standbys, and carries out the orders to move,
// restore or fail over one (docs/internals/adr/0069-volumes-change-nodes.md). All state is in the
// PersistentVolume (volumedata.Status), so that the next leader goes on where this one has stopped.
//
//	volume-backup      backups on a schedule or on request, retention and verification
//	volume-transfer    the volume's volumedata.Transfer or, without one, its standby
//	volume-failover    orders and calls off automatic failovers
//	volume-conditions  shows the status in the claim
//	volume-leftovers   for each node: outdated directories, and those that are missing in a restored cluster
//	image-backup       for each node: its imported images
package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/kubernetes"
	coordinationlisters "k8s.io/client-go/listers/coordination/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

// workers is high because most of them wait for their turn on a node, and a failover must not wait for them.
const workers = 1024

// New returns the controllers, which start with the first local volume or backup-to.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, repos *volumerepo.Service) []reconcile.Controller {
	r := &reconciler{
		client: client, events: events, repos: repos, volumes: f.PersistentVolumes().Lister(), claims: f.PersistentVolumeClaims().Lister(),
		classes: f.StorageClasses().Lister(), nodes: f.Nodes().Lister(), leases: f.Leases().Lister(), started: time.Now(),
	}
	lazy := reconcile.NewLazy(func() ([]reconcile.Controller, error) { return r.controllers(f), nil })
	return []reconcile.Controller{
		{Name: "volume-backup", Lazy: lazy, Sources: []reconcile.Source{reconcile.Watch(f.PersistentVolumes().Informer(), onVolume)}},
		{Name: "volume-backup-archive", Reconciler: reconcile.Func(r.reconcileArchive), Start: func(ctx context.Context, enqueue reconcile.Enqueue) error {
			r.enqueueArchive.Store(&enqueue)
			repos.FollowTargets(ctx, lazy.Need)
			return nil
		}},
	}
}

type reconciler struct {
	client  kubernetes.Interface
	events  record.EventRecorder
	repos   *volumerepo.Service
	volumes corelisters.PersistentVolumeLister
	claims  corelisters.PersistentVolumeClaimLister
	classes storagelisters.StorageClassLister
	nodes   corelisters.NodeLister
	leases  coordinationlisters.LeaseLister

	// started is when this server became the leader.
	started time.Time
	// verified has the day on which each repository of images was verified.
	verified sync.Map
	// lanes has a semaphore for each node and kind of work.
	lanes sync.Map
	// backups and transfers have the work that runs for a volume.
	backups, transfers sync.Map
	// failed has the time of the next attempt at a transfer or standby that has failed, by volume, and heard a heartbeat for each node.
	failed, heard  sync.Map
	enqueueArchive atomic.Pointer[reconcile.Enqueue]
}

func (r *reconciler) controllers(f informers.Factory) []reconcile.Controller {
	volumes, nodes := f.PersistentVolumes().Informer(), f.Nodes().Informer()
	reads := []cache.SharedIndexInformer{volumes, nodes, f.StorageClasses().Informer(), f.Leases().Informer()}
	perVolume := []reconcile.Source{
		reconcile.Watch(volumes, onVolume), reconcile.Watch(f.PersistentVolumeClaims().Informer(), onClaim),
		reconcile.Watch(f.StorageClasses().Informer(), func(_, _ *storagev1.StorageClass, enqueue func(string)) { r.eachVolume(enqueue) }),
	}
	withTargets := func(each func(func(string))) func(context.Context, reconcile.Enqueue) error {
		return func(ctx context.Context, enqueue reconcile.Enqueue) error {
			r.repos.FollowTargets(ctx, func() { each(func(key string) { enqueue(key, 0) }) })
			return nil
		}
	}
	perNode := reconcile.Watch(nodes, onNode)
	list := []reconcile.Controller{
		{Name: "volume-backup", Reconciler: r.forVolume(r.reconcileBackup), Sources: perVolume, Start: withTargets(r.eachVolume)},
		{Name: "volume-transfer", Reconciler: r.forVolume(r.reconcileTransfer), Sources: append(perVolume, reconcile.Watch(volumes, r.interrupt))},
		{Name: "volume-failover", Reconciler: r.forVolume(r.reconcileFailover), Sources: perVolume},
		{Name: "volume-conditions", Reconciler: r.forVolume(r.reconcileConditions), Sources: perVolume},
		{Name: "volume-leftovers", Reconciler: reconcile.Func(r.reconcileNode), Sources: []reconcile.Source{perNode, reconcile.Watch(volumes, onPlaces)}, Start: withTargets(r.eachNode)},
		{Name: "image-backup", Reconciler: reconcile.Func(r.reconcileImages), Sources: []reconcile.Source{perNode, reconcile.Watch(nodes, onImages)}, Start: withTargets(r.eachNode)},
	}
	for i := range list {
		list[i].Reads, list[i].Workers = reads, workers
	}
	return list
}

func onVolume(_, v *corev1.PersistentVolume, enqueue func(string)) {
	if v != nil && volumeapi.IsLocal(v) {
		enqueue(v.Name)
	}
}

func onClaim(_, c *corev1.PersistentVolumeClaim, enqueue func(string)) {
	if c != nil && c.Spec.VolumeName != "" {
		enqueue(c.Spec.VolumeName)
	}
}

func onNode(old, n *corev1.Node, enqueue func(string)) {
	if n != nil && nodeutil.IsReady(n) && (old == nil || !nodeutil.IsReady(old) || old.Status.NodeInfo.BootID != n.Status.NodeInfo.BootID) {
		enqueue(n.Name)
	}
}

func (r *reconciler) allVolumes() []*corev1.PersistentVolume {
	all, _ := r.volumes.List(labels.Everything()) // a cache, which never fails
	return slices.DeleteFunc(all, func(v *corev1.PersistentVolume) bool { return !volumeapi.IsLocal(v) })
}

func (r *reconciler) allNodes() []*corev1.Node {
	all, _ := r.nodes.List(labels.Everything())
	return all
}

func (r *reconciler) eachVolume(do func(string)) {
	for _, v := range r.allVolumes() {
		do(v.Name)
	}
}

func (r *reconciler) eachNode(do func(string)) {
	for _, n := range r.allNodes() {
		do(n.Name)
	}
}

// interrupt ends what a change of a volume has made pointless.
func (r *reconciler) interrupt(old, v *corev1.PersistentVolume, _ func(string)) {
	if old == nil {
		return
	}
	cancel := func(running *sync.Map) {
		stored, _ := running.Load(old.Name)
		// The cache has a change before this is called, so the work may have begun because of it.
		if w, ok := stored.(work); ok {
			if order, _ := resourceversion.CompareResourceVersion(w.version, old.ResourceVersion); order <= 0 {
				w.cancel()
			}
		}
	}
	gone := v == nil || volumeapi.IsReclaimed(v)
	before, after := volumedata.StatusOf(old), volumedata.StatusOf(cmp.Or(v, old))
	// A regular backup makes way for one that somebody waits for, which goes on with its data.
	if gone || v.Annotations[volumedata.AnnotationUnavailable] != "" || before.Backup.Requested == before.Backup.Answered && after.Backup.Requested > after.Backup.Answered {
		cancel(&r.backups)
	}
	if gone || after.Transfer.ID != before.Transfer.ID {
		r.failed.Delete(old.Name)
		cancel(&r.transfers)
	}
}

// The kinds of work of which a node does one at a time. Work that somebody waits for does not queue behind the rest.
const (
	regularLane = "regular"
	standbyLane = "standby"
	orderLane   = "order"
)

// inTurn calls do when nothing else runs in a lane of a node.
func (r *reconciler) inTurn(ctx context.Context, node, lane string, do func() error) error {
	turn, _ := r.lanes.LoadOrStore(node+"/"+lane, semaphore.NewWeighted(1))
	if err := turn.(*semaphore.Weighted).Acquire(ctx, 1); err != nil {
		return err
	}
	defer turn.(*semaphore.Weighted).Release(1)
	return do()
}

// patience is for how long the work of one namespace can keep that of the others waiting.
const patience = 30 * time.Second

// fairly is inTurn for a volume. A tenant's hooks and files can take any time, so there is a second lane, and a namespace only gets one.
func (r *reconciler) fairly(ctx context.Context, v *volume, node, lane string, do func() error) error {
	own := ptr.Deref(v.Spec.ClaimRef, corev1.ObjectReference{}).Namespace + "/" + lane
	return r.inTurn(ctx, node, own, func() error {
		for i, began := 0, false; ; i++ {
			waiting, cancel := context.WithTimeout(ctx, patience)
			err := r.inTurn(waiting, node, lane+strings.Repeat("+", i%2), func() error {
				began = true
				return do()
			})
			if cancel(); began || ctx.Err() != nil {
				return err
			}
		}
	})
}

// until returns the time that is left of a period since then, 0 if the clock has gone back.
func until(then time.Time, period time.Duration) time.Duration {
	if age := time.Since(then); age > -time.Minute {
		return max(period-age, 0)
	}
	return 0
}

// message returns an error as one line for a status, "" for nil.
func message(err error) string {
	if err == nil {
		return ""
	}
	return printable.Text(strings.ReplaceAll(fmt.Sprintf("%.600s", err), "\n", "; "))
}
