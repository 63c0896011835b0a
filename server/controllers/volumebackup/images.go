package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

// keptImages is the number of backups of a node's images. The archive of the cluster may be older than the last ones.
const keptImages = 5

func onImages(old, n *corev1.Node, enqueue func(string)) {
	if old != nil && n != nil && !equality.Semantic.DeepEqual(old.Status.Images, n.Status.Images) {
		enqueue(n.Name)
	}
}

// reconcileImages backs up the imported images of a node when they have changed. In a restored cluster, a node that has
// none first gets those that it had.
func (r *reconciler) reconcileImages(ctx context.Context, node string) (reconcile.Result, error) {
	targets, err := r.repos.Targets(ctx)
	if n, _ := r.nodes.Get(node); len(targets) == 0 || n == nil || !nodeutil.IsReady(n) {
		return reconcile.Result{}, err
	}
	report, err := r.repos.Nodes.Report(ctx, node, volumedata.Place{Area: volumedata.Images})
	if err != nil {
		return reconcile.Result{RequeueAfter: retryPeriod}, nil
	}
	generation, err := r.repos.Generation()
	switch name := volumerepo.Images + node + volumerepo.Suffix(generation); {
	case err != nil:
	case report.Images == "":
		err = r.restoreImages(ctx, node, name)
	default:
		err = r.saveImages(ctx, node, name, report.Images)
	}
	if err != nil && time.Since(r.started) < settleTime {
		return reconcile.Result{RequeueAfter: time.Second}, nil
	}
	if err != nil && ctx.Err() == nil {
		r.events.Event(&corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: node, UID: types.UID(node)}, corev1.EventTypeWarning, "ImageBackupFailed", message(err))
		return reconcile.Result{RequeueAfter: min(time.Since(r.started), retryBackup)}, nil
	}
	return reconcile.Result{RequeueAfter: verifyPeriod}, nil
}

func (r *reconciler) restoreImages(ctx context.Context, node, current string) error {
	found, err := r.repos.Find(ctx, volumerepo.Query{Prefix: volumerepo.Images + node + "_"})
	// Another cluster with the same passphrase may have a node of this name.
	found.Backups = slices.DeleteFunc(found.Backups, func(s volumedata.Saved) bool { return s.SealedKey != "" })
	if len(found.Backups) == 0 || slices.ContainsFunc(found.Repositories, func(at volumedata.Source) bool { return at.Repository == current }) {
		return err
	}
	repo, snapshot, err := r.repos.Load(ctx, found.Backups[len(found.Backups)-1].Source)
	if err != nil {
		return err
	}
	return r.inTurn(ctx, node, orderLane, func() error {
		_, err := repo.RunOn(ctx, node, volumedata.JobRequest{Images: true, Operation: backupjob.Dump, Tree: snapshot.Tree}, nil)
		return err
	})
}

func (r *reconciler) saveImages(ctx context.Context, node, name, images string) error {
	target, err := r.repos.Choose(ctx, node, r.nodes)
	if errors.Is(err, volumerepo.ErrNoTarget) {
		return nil
	}
	if err != nil {
		return err
	}
	repo, err := r.repos.Create(ctx, volumedata.Source{Target: target.Location, Repository: name})
	if err != nil {
		return err
	}
	previous, err := repo.Latest(ctx)
	if err != nil {
		return err
	}
	damage, day := "", time.Now().Unix()/int64(verifyPeriod/time.Second)
	if last, _ := r.verified.Swap(name, day); last != day && !previous.ID.IsZero() {
		damage, err = r.maintain(ctx, repo, restic.Maintenance{Part: uint32(day), Parts: verifiedParts})
	}
	if images = fmt.Sprintf("%.16s", images); previous.Tag("images") == images && damage == "" {
		return err
	}
	return r.inTurn(ctx, node, regularLane, func() error {
		return repo.Locked(ctx, false, func(repo *volumerepo.Repository) error {
			s, _, err := repo.Capture(ctx, node, volumedata.JobRequest{Images: true, Background: true, Bandwidth: target.Volumes.Bandwidth}, previous, nil)
			if s.Tags = append(s.Tags, "images="+images); err == nil {
				err = repo.Add(ctx, &s, previous, nil)
			}
			list, _, _ := repo.Snapshots(ctx) // or the next time
			for i := 0; err == nil && i < len(list)-keptImages; i++ {
				err = repo.Forget(ctx, list[i].ID)
			}
			return err
		})
	})
}
