package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/chans"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

const (
	// retryPeriod is the time between attempts at a standby, or at a transfer that cannot be given up.
	retryPeriod = 5 * time.Second
	// settleTime is how long nodes need to connect to a new leader.
	settleTime = 10 * time.Second
	// fenceMargin is for clocks that run at different rates, and for killing the pods.
	fenceMargin = 2 * time.Second
	// A move copies again while that takes longer than shortRound, up to maxRounds times.
	shortRound, maxRounds = time.Second, 4
	poll                  = 50 * time.Millisecond
)

var errVoid = errors.New("the cluster was restored, or its keys were replaced, after the order")

// retryIn returns the time until the next attempt at a volume's transfer or standby.
func (r *reconciler) retryIn(v *volume) time.Duration {
	stored, _ := r.failed.Load(v.Name)
	at, _ := stored.(time.Time)
	return max(time.Until(at), 0)
}

// postpone delays the next attempt, the longer the more the one that began then has cost. It may have frozen pods.
func (r *reconciler) postpone(v *volume, began time.Time) {
	r.failed.Store(v.Name, time.Now().Add(min(max(5*time.Since(began), retryPeriod), time.Minute)))
}

// reconcileTransfer carries out a volume's transfer. Until its last step, the PersistentVolume names the old directory,
// which is not changed:
//
//	Copying ──► Copied ──► Stopping ──► Stopped ──► Activating ──► new node and path ──► old directory to the trash
//	└─── an error ends it, and the pods go on ───┘
func (r *reconciler) reconcileTransfer(ctx context.Context, v *volume) (time.Duration, error) {
	if v.status.Transfer.ID == "" {
		return r.reconcileStandby(ctx, v)
	}
	generation, err := r.repos.Generation()
	if wait := r.retryIn(v); err != nil || wait > 0 {
		return wait, err
	}
	t := &transfer{reconciler: r, v: v, Transfer: v.status.Transfer}
	t.To.Folder = volumeapi.FolderOf(v.PersistentVolume)
	if t.Generation != generation && !t.Empty {
		return 0, r.setStatus(ctx, v, func(s *volumedata.Status) {
			s.End(errVoid.Error())
		})
	}
	done, began := false, time.Now()
	err = r.interruptible(ctx, &r.transfers, v, func(ctx context.Context) error {
		err := t.run(ctx)
		if done = err == nil; done || ctx.Err() != nil || errors.Is(err, errOutdated) {
			return err
		}
		r.postpone(v, began)
		return t.fail(ctx, err)
	})
	if done {
		err = t.commit(ctx)
	}
	return retryPeriod, err
}

type transfer struct {
	*reconciler
	volumedata.Transfer
	v *volume
	// newPath is that of the volume on the new node.
	newPath string
}

func (t *transfer) fail(ctx context.Context, cause error) error {
	t.event(t.v, corev1.EventTypeWarning, "TransferFailed", "The %s has failed: %s", t.Transfer, message(cause))
	return t.setStatus(ctx, t.v, func(s *volumedata.Status) {
		activating := s.Transfer.Phase == volumedata.Activating
		switch refused := volumeapi.StatusOf(cause) == volumeapi.StatusRefused; {
		case t.Empty && refused:
			s.Transfer.Error, s.Transfer.Phase = message(cause), volumedata.Copying
		case t.Empty || activating && !refused:
			s.Transfer.Error = message(cause)
		case time.Since(t.started) > settleTime || refused:
			s.End(message(cause))
		}
	})
}

func (t *transfer) enter(ctx context.Context, phase volumedata.Phase) error {
	return t.setStatus(ctx, t.v, func(s *volumedata.Status) { s.Transfer.Phase, s.Transfer.Tree, s.Transfer.Error = phase, t.Tree, "" })
}

func (t *transfer) showProgress(ctx context.Context) func(backupjob.Progress) {
	return t.progress(ctx, t.v.Name, func(s *volumedata.Status, p backupjob.Progress) {
		if s.Transfer.ID == t.ID {
			s.Transfer.Progress, s.Transfer.Error = p, ""
		}
	})
}

func (t *transfer) run(ctx context.Context) (err error) {
	switch {
	case t.Phase == volumedata.Activating:
		return t.activate(ctx)
	case t.Phase == volumedata.Stopped:
	case t.Kind == volumedata.Move:
		err = t.move(ctx)
	case t.Kind == volumedata.Restore:
		err = t.restore(ctx)
	case t.Kind == volumedata.Failover:
		err = t.failOver(ctx)
	case t.Kind == volumedata.Adopt:
		err = t.stopPods(ctx)
	default:
		err = errors.New("the leader does not know this order: upgrade it")
	}
	if err == nil {
		err = t.awaitCompanions(ctx, volumedata.Stopped)
	}
	if err == nil {
		err = t.enter(ctx, volumedata.Activating)
	}
	if err != nil {
		return err
	}
	return t.activate(ctx)
}

func (t *transfer) move(ctx context.Context) error {
	c, err := t.openReplica(ctx, t.v, t.To)
	if err != nil {
		return err
	}
	c.progress = t.showProgress(ctx)
	round := func(job volumedata.JobRequest) error {
		at, err := c.receive(ctx, job)
		if err == nil && job.MaxFreeze > 0 {
			err = t.setStatus(ctx, t.v, func(s *volumedata.Status) { s.Standby.Time = at })
		}
		if err != nil {
			return err
		}
		t.Tree = c.latest.Tree
		return c.apply(ctx, !job.Unused)
	}
	var live volumedata.JobRequest
	if t.To.Is(t.v.status.Standby.Place) { // it has to stay good for a failover
		live.MaxFreeze = t.v.policy.MaxFreeze
	}
	for n, took := 0, shortRound; t.Phase != volumedata.Stopping && took >= shortRound && n < maxRounds; n++ {
		began := time.Now()
		if err := t.fairly(ctx, t.v, t.v.node, orderLane, func() error { return round(live) }); err != nil {
			return err
		}
		took = time.Since(began)
	}
	if err := t.stopPods(ctx); err != nil {
		return err
	}
	return whileBusy(ctx, func() error { return round(volumedata.JobRequest{Unused: true}) })
}

// whileBusy repeats a request while the containers of a pod that was deleted by force are still stopping.
func whileBusy(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		if err := request(); volumeapi.StatusOf(err) != volumeapi.StatusBusy || time.Since(began) > time.Minute || !chans.Sleep(ctx, poll) {
			return err
		}
	}
}

func (t *transfer) restore(ctx context.Context) error {
	if generation, _ := t.repos.Generation(); generation != t.Generation { // the volume may have got its data since
		return errVoid
	}
	repo, snapshot, err := t.repos.Load(ctx, t.From.Source)
	if err != nil {
		return err
	}
	t.Tree = snapshot.Tree
	if err := t.fairly(ctx, t.v, t.To.Node, orderLane, func() error {
		// Tenants order restores of snapshots.
		job := backupjob.Job{Operation: backupjob.Restore, Tree: t.Tree, Background: t.From.Place.Node != ""}
		result, err := repo.RunOn(ctx, t.To.Node, volumedata.JobRequest{Job: job, Place: t.To}, t.showProgress(ctx))
		if result.Warning != "" {
			t.event(t.v, corev1.EventTypeWarning, "RestoreIncomplete", "%s", result.Warning)
		}
		return err
	}); err != nil || t.Empty {
		return err
	}
	return t.stopPods(ctx)
}

// failOver completes an interrupted refresh of the standby, while the old node's permit runs out.
func (t *transfer) failOver(ctx context.Context) error {
	c, err := t.openReplica(ctx, t.v, t.To)
	if err != nil {
		return err
	}
	if t.Tree = c.latest.Tree; t.Tree.IsZero() {
		return fmt.Errorf("node %s no longer has the standby", t.To.Node)
	}
	both, during := errgroup.WithContext(ctx)
	both.Go(func() error { return c.apply(during, false) })
	both.Go(func() error { return t.stopPods(during) })
	if err := both.Wait(); err != nil {
		return err
	}
	return t.probe(ctx, t.To.Node) // it may have been lost as well meanwhile
}

func (t *transfer) activate(ctx context.Context) (err error) {
	if t.Kind == volumedata.Adopt {
		report, err := t.repos.Nodes.Report(ctx, t.To.Node, volumedata.Place{})
		if held := report.Find(t.To.Name); held != nil && !held.Trashed {
			t.newPath = held.Path
			return nil
		}
		return cmp.Or(err, volumeapi.Errorf(volumeapi.StatusRefused, "node %s does not have the volume", t.To.Node))
	}
	a := volumedata.Activation{Place: t.To, Tree: t.Tree, Size: t.v.Spec.Capacity.Storage().Value(), Record: volumeapi.RecordOf(t.v.claim, t.v.PersistentVolume)}
	return whileBusy(ctx, func() error {
		t.newPath, err = t.repos.Nodes.Activate(ctx, a)
		return err
	})
}

// commit makes the PersistentVolume name the new directory.
func (t *transfer) commit(ctx context.Context) error {
	to, err := t.nodes.Get(t.To.Node)
	if err != nil {
		return err
	}
	from, oldPath := t.v.node, t.v.path()
	if err := t.change(ctx, t.v, func(pv *corev1.PersistentVolume, s *volumedata.Status) {
		relocate(pv, to, t.newPath)
		if !t.Empty {
			pv.Annotations[volumeapi.AnnotationChosen] = "true" // over what goes to the trash now
		}
		if s.Former = slices.DeleteFunc(s.Former, func(n string) bool { return n == from || n == to.Name }); from != to.Name {
			s.Former = append(s.Former, from)
		}
		if s.Elsewhere == to.Name {
			s.Elsewhere = ""
		}
		switch s.Standby.Fenced = false; {
		case t.To.Is(s.Standby.Place):
			s.Standby = volumedata.Standby{Node: from, Area: volumedata.Replicas, Parent: filepath.Dir(oldPath), Name: t.To.Name}
		case t.Kind != volumedata.Move || s.Standby.Node == to.Name: // it may have the only copy of what was replaced
			s.Standby = volumedata.Standby{}
		}
		if s.End(""); s.Backup.Error != "" || from != to.Name || oldPath != t.newPath { // the next backup tells how things are now
			s.Backup.Attempted, s.Backup.Error, s.Backup.SameDisk = time.Time{}, "", false
		}
	}); err != nil {
		return err
	}
	t.event(t.v, corev1.EventTypeNormal, "Transferred", "The %s is complete", t.Transfer)
	_, _ = t.evict(ctx, t.v), t.repos.Nodes.Discard(ctx, volumedata.Discard{Place: t.To}) // or later, as leftovers
	return nil
}

func relocate(pv *corev1.PersistentVolume, node *corev1.Node, path string) {
	pv.Spec.NodeAffinity = volumeapi.NewVolume(pv.Name, &corev1.PersistentVolumeClaim{}, node, path).Spec.NodeAffinity
	if pv.Spec.Local != nil {
		pv.Spec.Local.Path = path
	} else if pv.Spec.HostPath != nil {
		pv.Spec.HostPath.Path = path
	}
}
