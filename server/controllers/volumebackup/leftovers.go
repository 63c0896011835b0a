package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

// resumeTime is for how long the copy of a failed transfer waits for another attempt.
const resumeTime = 24 * time.Hour

// onPlaces enqueues the nodes on which a change of a volume leaves something behind.
func onPlaces(old, v *corev1.PersistentVolume, enqueue func(string)) {
	var before, after volumedata.Status
	if old != nil {
		before = volumedata.StatusOf(old)
	}
	if v != nil {
		after = volumedata.StatusOf(v)
	}
	if before.Transfer.ID == after.Transfer.ID && before.Last.ID == after.Last.ID && before.Standby.Place == after.Standby.Place {
		return
	}
	for _, node := range append(after.Former, before.Transfer.To.Node, before.Last.To.Node, before.Standby.Node) {
		if node != "" {
			enqueue(node)
		}
	}
}

// reconcileNode compares what a node has with the volumes. Nothing that may be the only copy of some data is erased here.
func (r *reconciler) reconcileNode(ctx context.Context, node string) (reconcile.Result, error) {
	n := &nodeRun{reconciler: r, node: node}
	for _, pv := range r.allVolumes() {
		if v := r.view(pv); slices.Contains(v.status.Former, node) {
			if err := r.evict(ctx, v); reconcile.IgnoreNotFound(err) != nil {
				return reconcile.Result{}, err
			}
		}
	}
	if object, err := r.nodes.Get(node); err == nil && nodeutil.IsReady(object) {
		n.retry(n.run(ctx))
	}
	return n.result, nil
}

type nodeRun struct {
	*reconciler
	node   string
	report volumedata.Report
	result reconcile.Result
}

func (n *nodeRun) again(after time.Duration) {
	n.result.RequeueAfter = min(cmp.Or(n.result.RequeueAfter, after), after)
}

// retry has the node looked at again after an error. `skiff status` reports what causes them: nodes and disks that are away.
func (n *nodeRun) retry(err error) {
	switch {
	case errors.Is(err, errOutdated):
		n.again(2 * poll)
	case err != nil:
		slog.Debug("cannot clean up the copies of volumes", "node", n.node, "err", err)
		n.again(retryPeriod)
	}
}

func (n *nodeRun) run(ctx context.Context) (err error) {
	if n.report, err = n.repos.Nodes.Report(ctx, n.node, volumedata.Place{}); err != nil {
		return err
	}
	// The volumes are read after the report, so that they know of all that is in it.
	list, err := n.client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	byDirectory := map[string]*volume{}
	for i := range list.Items {
		if v := n.view(&list.Items[i]); volumeapi.IsLocal(v.PersistentVolume) {
			if byDirectory[v.directory()] = v; !volumeapi.IsReclaimed(v.PersistentVolume) {
				n.retry(n.compare(ctx, v))
			}
		}
	}
	for _, at := range n.report.Copies {
		if at.Node = n.node; at.Area != volumedata.Snapshots {
			n.retry(n.discard(ctx, at, byDirectory[at.Name]))
		}
	}
	if n.report.Incomplete {
		n.again(time.Minute)
	}
	return nil
}

// discard removes a copy, unless its volume, which may be nil, needs it.
func (n *nodeRun) discard(ctx context.Context, at volumedata.Place, v *volume) error {
	erase := false
	if v != nil {
		s := v.status
		if at.Is(s.Transfer.To) || at.Is(s.Standby.Place) {
			return nil
		}
		if left := until(s.Last.Ended, resumeTime); at.Is(s.Last.To) && left > 0 && s.Last.Error != "" && s.Last.Error != volumedata.Canceled {
			n.again(left)
			return nil
		}
		erase = at.Is(s.Last.To) && s.Last.Kind != volumedata.Adopt && n.isIntact(ctx, v)
	}
	return n.repos.Nodes.Discard(ctx, volumedata.Discard{Place: at, Erase: erase})
}

// compare acts on what the node has of a volume. The result must not depend on when the node connects: after a restore
// of the cluster, the volume may already have got older data from a backup, or be getting it.
func (n *nodeRun) compare(ctx context.Context, v *volume) error {
	held := n.report.Find(v.directory())
	has := held != nil
	if has && held.Trashed { // it must not expire while the cluster has the volume, because it may be the newest data
		n.retry(n.repos.Nodes.Postpone(ctx, n.node, held.Path))
	}
	switch {
	case v.status.Transfer.ID != "":
		if has && v.node != n.node {
			n.again(retryPeriod)
		}
		return nil
	case v.node == n.node && !has && !n.report.Incomplete:
		return n.restoreMissing(ctx, v)
	case v.node == n.node || !has && n.report.Incomplete:
		return nil
	case has && (held.Trashed || !slices.Contains(v.status.Former, n.node)):
		// Replaced data gets another name in the trash, so this was the volume itself when it was deleted.
		n.again(time.Minute) // somebody may move it away
		return n.setStatus(ctx, v, func(s *volumedata.Status) { s.Elsewhere = n.node })
	case has && !n.isIntact(ctx, v):
		return cmp.Or(n.setStatus(ctx, v, func(s *volumedata.Status) { s.Elsewhere = n.node }), errors.New("its successor is not there"))
	case has:
		if err := n.repos.Nodes.Retire(ctx, n.node, *held); err != nil {
			return err
		}
	case !slices.Contains(v.status.Former, n.node) && v.status.Elsewhere != n.node:
		return nil
	}
	return n.setStatus(ctx, v, func(s *volumedata.Status) {
		if s.Former = slices.DeleteFunc(s.Former, func(node string) bool { return node == n.node }); s.Elsewhere == n.node {
			s.Elsewhere = ""
		}
	})
}

// restoreMissing orders the restore of a volume that has been missing ever since the cluster was restored. At other times,
// a person decides whether the data is lost.
func (n *nodeRun) restoreMissing(ctx context.Context, v *volume) error {
	generation, err := n.repos.Generation()
	if err != nil || v.status.Last.Generation == generation || v.status.Elsewhere != "" || v.CreationTimestamp.After(n.started) {
		return err
	}
	if folder := volumeapi.FolderOf(v.PersistentVolume); folder != "" { // it outlives an installation, and is newer than its backups
		if report, err := n.repos.Nodes.Report(ctx, n.node, volumedata.Place{Folder: folder}); !report.LacksFolder {
			return err
		}
	}
	found, err := n.repos.Find(ctx, volumerepo.Query{Prefix: volumerepo.Volumes, Volume: v.Name})
	if len(found.Backups) == 0 || found.Backups[len(found.Backups)-1].Time.Before(v.status.Backup.Latest.Time) {
		n.again(time.Minute) // its disk may still be mounted
		return err
	}
	if slices.ContainsFunc(append(found.Repositories, v.status.Backup.Latest.Source), func(at volumedata.Source) bool {
		return strings.HasSuffix(at.Repository, volumerepo.Suffix(generation))
	}) {
		return nil
	}
	if wait := until(n.started, settleTime); wait > 0 && len(n.allNodes()) > 1 { // another node may report it
		n.again(wait)
		return nil
	}
	if standby := v.status.Standby; !standby.Time.IsZero() {
		report, _ := n.repos.Nodes.Report(ctx, standby.Node, volumedata.Place{})
		if slices.ContainsFunc(report.Copies, func(at volumedata.Place) bool { return at.Area == standby.Area && at.Name == standby.Name }) {
			return nil // it is probably newer
		}
	}
	return n.setStatus(ctx, v, func(s *volumedata.Status) {
		if s.Elsewhere != "" {
			return
		}
		s.Transfer = volumedata.NewTransfer(volumedata.Restore, generation, volumedata.Place{Node: n.node, Area: volumedata.Restores, Parent: v.parameters["path"], Name: v.directory()})
		s.Transfer.From, s.Transfer.Empty = found.Backups[len(found.Backups)-1], true
	})
}
