package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup/volumerepo"
)

// pruneEvery is the number of refreshes after which a standby's repository is pruned at the latest.
const pruneEvery = 30

// replica is the copy of a volume for a standby or a move. Changes first arrive in its repository, and are applied to its
// files from there. So it can always be brought to a state that the volume has had, without the volume's node.
type replica struct {
	*volumerepo.Repository
	v *volume
	// latest is the last snapshot in the repository.
	latest restic.Snapshot
	// rejected is a tree that was not consistent. The next attempt needs most of its data.
	rejected restic.ID
	progress func(backupjob.Progress)
}

func (r *reconciler) openReplica(ctx context.Context, v *volume, at volumedata.Place) (*replica, error) {
	repo, err := r.repos.Create(ctx, volumedata.Source{Place: at})
	if err != nil {
		return nil, err
	}
	latest, err := repo.Latest(ctx)
	return &replica{Repository: repo, v: v, latest: latest}, err
}

// receive gets what has changed into the repository, and returns the time of that state.
func (c *replica) receive(ctx context.Context, job volumedata.JobRequest) (time.Time, error) {
	job.Volume = c.v.path()
	s, result, err := c.Capture(ctx, c.v.node, job, c.latest, c.progress)
	if err = cmp.Or(err, volumerepo.CheckConsistent(job, result)); err != nil || s.Tree == c.latest.Tree && s.Summary.Start.Equal(c.latest.Summary.Start) {
		c.rejected = s.Tree
		return s.Time, err
	}
	previous := c.latest
	if err := c.AddSnapshot(ctx, &s, previous); err != nil {
		return time.Time{}, err
	}
	if c.latest = s; !previous.ID.IsZero() {
		err = c.Forget(ctx, previous.ID)
	}
	return s.Time, err
}

// apply makes the files those of the latest snapshot.
func (c *replica) apply(ctx context.Context, background bool) error {
	job := volumedata.JobRequest{Place: c.Source.Place, Operation: backupjob.Restore, Tree: c.latest.Tree, Background: background}
	_, err := c.RunOn(ctx, job.Place.Node, job, c.progress)
	return err
}

// prune removes what the latest snapshot does not need, and what is damaged in one of some parts.
func (c *replica) prune(ctx context.Context, parts uint32) error {
	trees := slices.DeleteFunc([]restic.ID{c.latest.Tree, c.rejected}, restic.ID.IsZero)
	if len(trees) == 0 { // the first copy resumes with what is there
		return nil
	}
	job := volumedata.JobRequest{Place: c.Source.Place,
		Operation: backupjob.Maintain, Background: true, Maintenance: restic.Maintenance{Trees: trees, Parts: parts}}
	_, err := c.RunOn(ctx, job.Place.Node, job, nil)
	return err
}

// reconcileStandby gives a volume the standby that its policy asks for.
func (r *reconciler) reconcileStandby(ctx context.Context, v *volume) (time.Duration, error) {
	s := v.status.Standby
	if v.claim == nil || v.invalid != nil && !v.policy.Standby {
		return 0, nil
	}
	if v.invalid != nil {
		v.policy.Automatic = v.policy.Automatic || s.Fenced
	}
	if !v.policy.Automatic && v.Annotations[volumedata.AnnotationFence] != "" {
		return 0, r.change(ctx, v, func(pv *corev1.PersistentVolume, s *volumedata.Status) {
			delete(pv.Annotations, volumedata.AnnotationFence)
			s.Standby.Fenced = false
		})
	}
	if !v.policy.Standby {
		return 0, r.dropStandby(ctx, v)
	}
	wait := r.retryIn(v)
	if s.Fenced == v.policy.Automatic && cmp.Or(v.policy.StandbyNode, s.Node) == s.Node || v.policy.StandbyNode == v.node {
		wait = max(wait, until(s.Time, v.policy.StandbyInterval))
	}
	if wait > 0 {
		return wait, nil
	}
	return time.Second, r.interruptible(ctx, &r.transfers, v, func(ctx context.Context) error {
		began := time.Now()
		err := r.refreshStandby(ctx, v)
		if err == nil || ctx.Err() != nil || errors.Is(err, errOutdated) {
			return err
		}
		r.postpone(v, began)
		r.event(v, corev1.EventTypeWarning, "StandbyFailed", "%s", message(err))
		return r.setStatus(ctx, v, func(s *volumedata.Status) { s.Standby.Error = message(err) })
	})
}

// dropStandby gives up the standby. It is erased if the volume is intact, and goes to the trash otherwise.
func (r *reconciler) dropStandby(ctx context.Context, v *volume) error {
	s := v.status.Standby
	if s == (volumedata.Standby{}) {
		return nil
	}
	if err := r.setStatus(ctx, v, func(s *volumedata.Status) { s.Standby.Time = time.Time{} }); err != nil { // no failover counts on it now
		return err
	}
	if s.Node != "" {
		_ = r.repos.Nodes.Discard(ctx, volumedata.Discard{Place: s.Place, Erase: r.isIntact(ctx, v)}) // or as a leftover
	}
	return r.setStatus(ctx, v, func(s *volumedata.Status) { s.Standby = volumedata.Standby{} })
}

// placeStandby chooses a node for the standby, unless the present one will do.
func (r *reconciler) placeStandby(ctx context.Context, v *volume) error {
	present, wanted := v.status.Standby.Node, v.policy.StandbyNode
	if wanted == v.node { // since a failover
		wanted = ""
	}
	if n, _ := r.nodes.Get(present); present != "" && (present == wanted || wanted == "" && !volumerepo.IsAway(n)) && !r.isRefused(ctx, v.status.Standby) {
		return nil
	}
	pods, err := r.users(ctx, v)
	if err != nil {
		return err
	}
	err = fmt.Errorf("there is no %s that is ready, and can run the volume's pods", map[bool]string{true: "other node", false: "node " + wanted}[wanted == ""])
	for _, node := range volumedata.Rank(v.claim.Namespace, r.allNodes(), pods) {
		if node == v.node || node != cmp.Or(wanted, node) {
			continue
		}
		if !r.isIntact(ctx, v) {
			return fmt.Errorf("node %s does not answer, or lacks the volume", v.node)
		}
		// A copy from earlier times may have data that the volume has lost. This also finds out whether the node has the disk.
		at := volumedata.Place{Node: node, Area: volumedata.Replicas, Parent: v.parameters["path"], Name: v.directory()}
		if err = r.repos.Nodes.Discard(ctx, volumedata.Discard{Place: at}); err == nil {
			return cmp.Or(r.dropStandby(ctx, v), r.setStatus(ctx, v, func(s *volumedata.Status) { s.Standby = volumedata.Standby{Place: at} }))
		}
	}
	return err
}

// isRefused reports whether a node answers, but could not even begin a standby, as when the disk has died that had the volume.
func (r *reconciler) isRefused(ctx context.Context, s volumedata.Standby) bool {
	if !s.Time.IsZero() || s.Error == "" {
		return false
	}
	_, err := r.repos.Nodes.Store(s.Place).List(ctx, "", false)
	return volumeapi.StatusOf(err) != 0
}

func (r *reconciler) refreshStandby(ctx context.Context, v *volume) error {
	if err := r.placeStandby(ctx, v); err != nil {
		return err
	}
	before, lane := v.status.Standby, standbyLane
	if before.Time.IsZero() {
		lane = regularLane // it may take hours
	}
	var at time.Time
	if err := r.fairly(ctx, v, v.node, lane, func() error {
		c, err := r.openReplica(ctx, v, before.Place)
		if err == nil {
			c.Limit = r.repos.LimitFor(v.PersistentVolume)
			at, err = c.refresh(ctx)
		}
		return err
	}); err != nil {
		return err
	}
	var err error
	if v.policy.Automatic {
		err = r.fence(ctx, v)
	}
	return cmp.Or(r.setStatus(ctx, v, func(s *volumedata.Status) {
		s.Standby.Time, s.Standby.Fenced, s.Standby.Error = at, v.policy.Automatic && (err == nil || before.Fenced), ""
	}), err)
}

func (c *replica) refresh(ctx context.Context) (time.Time, error) {
	before := c.latest
	at, err := c.receive(ctx, volumedata.JobRequest{MaxFreeze: c.v.policy.MaxFreeze, Background: true})
	if err != nil {
		if news := message(err) != c.v.status.Standby.Error; news && !before.ID.IsZero() {
			_ = c.apply(ctx, true) // the loss of the volume's node may have interrupted that
		} else if !c.rejected.IsZero() {
			_ = c.prune(ctx, 0) // otherwise, attempts that keep failing would fill the disk
		}
		return at, err
	}
	if err := c.apply(ctx, true); err != nil {
		return at, cmp.Or(err, c.prune(ctx, 1)) // so that damaged data is sent again
	}
	if s := c.latest; s.ID != before.ID && (s.Number()%pruneEvery == 0 || s.Summary.Added > max(s.Summary.Bytes/pruneEvery, 4<<20)) {
		err = c.prune(ctx, 0)
	}
	return at, err
}

// fence makes the volume's pods depend on permits.
func (r *reconciler) fence(ctx context.Context, v *volume) error {
	if err := r.change(ctx, v, func(pv *corev1.PersistentVolume, _ *volumedata.Status) {
		pv.Annotations[volumedata.AnnotationFence] = volumedata.Granted
	}); err != nil {
		return err
	}
	return r.repos.Nodes.Fence(ctx, v.node, volumedata.Fence{Volume: v.Name, Path: v.path()})
}
