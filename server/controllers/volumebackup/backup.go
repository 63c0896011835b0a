package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

const (
	// firstBackup is the age at which a new volume is backed up, and retryBackup the time after the first failures.
	firstBackup, retryBackup = 2 * time.Minute, 5 * time.Minute
	// Each verification reads one of verifiedParts, so all data is read back in a month.
	verifyPeriod, verifiedParts = 24 * time.Hour, 30
	// archiveDelay collects the first backups of several volumes for one archive of the cluster.
	archiveDelay = 30 * time.Second
)

func (r *reconciler) reconcileBackup(ctx context.Context, v *volume) (time.Duration, error) {
	if v.Spec.ClaimRef == nil || v.Annotations[volumedata.AnnotationUnavailable] != "" {
		return 0, nil
	}
	b := &backupRun{reconciler: r, v: v, requested: v.status.Backup.Requested > v.status.Backup.Answered}
	var err error
	if b.target, err = r.repos.Choose(ctx, v.node, r.nodes); errors.Is(err, volumerepo.ErrNoTarget) && !b.requested {
		return 0, nil
	}
	generation, failed := r.repos.Generation()
	if err := cmp.Or(err, failed); err != nil && !b.requested {
		return 0, err
	} else if err != nil {
		return retryBackup, b.finish(ctx, err)
	}
	b.source = volumedata.Source{
		Target: b.target.Location, Repository: volumerepo.Volumes + volumedata.DirectoryName(v.Spec.ClaimRef.Namespace, v.Spec.ClaimRef.Name, v.Name) + volumerepo.Suffix(generation),
	}
	if wait, regular := b.wait(); !b.requested && (wait > 0 || !regular) {
		return min(wait, time.Hour), nil // the clock may be set meanwhile
	}
	return time.Minute, r.interruptible(ctx, &r.backups, v, func(ctx context.Context) error { return b.finish(ctx, b.run(ctx)) })
}

// backupRun is one backup of a volume.
type backupRun struct {
	*reconciler
	v         *volume
	requested bool
	target    backup.Target
	source    volumedata.Source
}

// isFirst reports whether the repository is a new one.
func (b *backupRun) isFirst() bool {
	latest := b.v.status.Backup.Latest
	return latest.Target != b.source.Target || latest.Repository != b.source.Repository
}

// wait returns the time until the next regular backup, and false if the volume has none.
func (b *backupRun) wait() (time.Duration, bool) {
	s, interval := b.v.status.Backup, cmp.Or(b.v.policy.Interval, b.target.Volumes.Interval)
	switch {
	case interval == 0 || b.v.policy.NoBackup || b.v.claim == nil || volumeapi.IsEphemeral(b.v.claim):
		return 0, false
	case s.Error != "":
		failing := time.Since(cmp.Or(s.Latest.Time, b.v.CreationTimestamp.Time))
		return until(s.Attempted, min(interval, max(retryBackup, (failing-interval)/10))), true
	case b.isFirst():
		return max(until(b.v.CreationTimestamp.Time, min(interval, firstBackup)), until(b.started, settleTime)), true
	}
	return max(until(s.Attempted, interval), until(b.started, settleTime)), true
}

func (b *backupRun) finish(ctx context.Context, failure error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if failure != nil {
		b.event(b.v, corev1.EventTypeWarning, "BackupFailed", "%s", message(failure))
	}
	return b.note(ctx, b.v.Name, func(s *volumedata.Status) {
		s.Backup.Answered, s.Backup.Attempted, s.Backup.Error, s.Backup.Progress = b.v.status.Backup.Requested, time.Now(), message(failure), backupjob.Progress{}
		s.Backup.VerifyAll = s.Backup.VerifyAll && s.Backup.Requested > s.Backup.Answered
	})
}

func (b *backupRun) run(ctx context.Context) error {
	place, _ := backup.OnNode(b.target.Location)
	report, err := b.repos.Nodes.Report(ctx, b.v.node, place)
	held := report.Find(b.v.directory())
	if held == nil { // without a repository of this generation, a restored cluster knows that it still has to get the data
		return cmp.Or(err, fmt.Errorf("node %s does not have the volume, see `skiff status`", b.v.node))
	}
	repo, err := b.repos.Create(ctx, b.source)
	if err != nil {
		return err
	}
	repo.Limit = b.repos.LimitFor(b.v.PersistentVolume)
	save := func() error {
		lane := map[bool]string{false: regularLane, true: orderLane}[b.requested]
		return b.fairly(ctx, b.v, b.v.node, lane, func() error {
			return repo.Locked(ctx, false, func(repo *volumerepo.Repository) error {
				return b.save(ctx, repo, place.Node == b.v.node && held.WithBackups)
			})
		})
	}
	err = save()
	// Also after a failure, because it makes room. It removes what the next attempt would resume with, so not after each.
	if s := b.v.status.Backup; s.VerifyAll || !b.isFirst() && !b.requested && until(s.Verified, verifyPeriod) == 0 {
		if failed := b.verify(ctx, repo, save); err == nil {
			err = failed
		} else if failed == nil {
			err = save()
		}
	}
	if err == nil && b.requested {
		return b.inTurn(ctx, "", orderLane, func() error { return b.repos.SaveWithVolumes(ctx, b.target) })
	}
	if enqueue := b.enqueueArchive.Load(); err == nil && b.isFirst() && enqueue != nil {
		(*enqueue)(b.target.Location, archiveDelay)
	}
	return err
}

func (r *reconciler) reconcileArchive(ctx context.Context, location string) (reconcile.Result, error) {
	targets, err := r.repos.Targets(ctx)
	if i := slices.IndexFunc(targets, func(t backup.Target) bool { return t.Location == location && t.Volumes != nil }); i >= 0 {
		err = r.inTurn(ctx, "", orderLane, func() error { return r.repos.SaveWithVolumes(ctx, targets[i]) })
	}
	return reconcile.Result{}, err
}

func (b *backupRun) save(ctx context.Context, repo *volumerepo.Repository, sameDisk bool) error {
	list, _, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	var previous restic.Snapshot
	if len(list) > 0 && list[len(list)-1].Number() > 0 {
		previous = list[len(list)-1]
	}
	job := volumedata.JobRequest{Volume: b.v.path(), Hooks: true, MaxFreeze: b.v.policy.MaxFreeze, Background: !b.requested}
	if !b.requested {
		job.Bandwidth = b.target.Volumes.Bandwidth
	}
	snapshot, result, err := repo.Capture(ctx, b.v.node, job, previous, b.progress(ctx, b.v.Name, func(s *volumedata.Status, p backupjob.Progress) {
		if s.Backup.Requested > s.Backup.Answered || b.isFirst() {
			s.Backup.Progress = p
		}
	}))
	if err == nil {
		err = repo.Add(ctx, &snapshot, previous, b.v.PersistentVolume)
	}
	if err != nil {
		return err
	}
	list = append(list, snapshot)
	return cmp.Or(b.note(ctx, b.v.Name, func(s *volumedata.Status) {
		s.Backup.Latest, s.Backup.Growth, s.Backup.SameDisk, s.Backup.Warning = repo.Describe(snapshot), growth(list), sameDisk, ""
		if b.v.policy.MaxFreeze > 0 {
			s.Backup.Warning = result.Warning
		}
	}), b.expire(ctx, repo, list))
}

// growth returns how many bytes a volume has gained per day in the week before its last snapshot.
func growth(list []restic.Snapshot) int64 {
	const day = 24 * time.Hour
	last := list[len(list)-1]
	first := list[max(slices.IndexFunc(list, func(s restic.Snapshot) bool { return last.Time.Sub(s.Time) < 7*day })-1, 0)]
	return int64(float64(last.Summary.Bytes-first.Summary.Bytes) * float64(day) / float64(max(last.Time.Sub(first.Time), day)))
}

// expire forgets the backups that the retention does not keep, but never the last consistent one, nor that of a restore.
func (b *backupRun) expire(ctx context.Context, repo *volumerepo.Repository, list []restic.Snapshot) (err error) {
	if b.v.invalid != nil || b.v.claim == nil || b.isRead() {
		return nil
	}
	list = slices.DeleteFunc(slices.Clone(list), func(s restic.Snapshot) bool { return s.Number() == 0 }) // the user's own
	var times []time.Time
	consistent := len(list) - 1
	for i, s := range list {
		if times = append(times, s.Time); repo.Describe(s).Consistency != backupjob.Live {
			consistent = i
		}
	}
	for i, keep := range cmp.Or(b.v.policy.Keep, b.target.Volumes.Keep).Keeps(times) {
		if !keep && i != consistent && i != len(list)-1 && err == nil {
			err = repo.Forget(ctx, list[i].ID)
		}
	}
	return err
}

// isRead reports whether a volume is being restored from the repository.
func (b *backupRun) isRead() bool {
	return slices.ContainsFunc(b.allVolumes(), func(v *corev1.PersistentVolume) bool {
		t := volumedata.StatusOf(v).Transfer
		return t.From.Repository == b.source.Repository && t.Error == ""
	})
}

// verify reads a part of the repository back, and removes unused data. If something is damaged, it reads all the rest,
// and has save send again what the volume still has.
func (b *backupRun) verify(ctx context.Context, repo *volumerepo.Repository, save func() error) error {
	if list, _, err := repo.Snapshots(ctx); err == nil { // the retention may have been shortened to make room
		_ = repo.Locked(ctx, false, func(repo *volumerepo.Repository) error { return b.expire(ctx, repo, list) })
	}
	m := restic.Maintenance{Part: b.v.status.Backup.Verifications, Parts: verifiedParts}
	if b.v.status.Backup.VerifyAll {
		m.Parts = 1
	} else if b.isRead() {
		return nil
	}
	damage, err := b.maintain(ctx, repo, m)
	if damage != "" {
		b.event(b.v, corev1.EventTypeWarning, "BackupDamaged", "%s", damage)
		if m.Parts > 1 {
			_, _ = b.maintain(ctx, repo, restic.Maintenance{Parts: 1}) // the last one tells
		}
		if save() == nil {
			if left, err := b.maintain(ctx, repo, restic.Maintenance{}); err == nil {
				damage = cmp.Or(left, fmt.Sprintf("files in %s were damaged or missing, and have been repaired from the volume", repo.Store.URL("")))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("verify the backups: %w", err)
	}
	return b.note(ctx, b.v.Name, func(s *volumedata.Status) {
		s.Backup.Verified, s.Backup.Verifications, s.Backup.Damage = time.Now(), m.Part+1, damage
	})
}

// maintain runs restic.Repository.Maintain on this server, and says what is damaged.
func (r *reconciler) maintain(ctx context.Context, repo *volumerepo.Repository, m restic.Maintenance) (damage string, err error) {
	var lost []string
	var result backupjob.Result
	err = r.inTurn(ctx, "", regularLane, func() error {
		return repo.Locked(ctx, true, func(repo *volumerepo.Repository) error {
			list, damaged, err := repo.Snapshots(ctx)
			for _, id := range damaged {
				lost, err = append(lost, id.Short()), cmp.Or(err, repo.SetAsideSnapshot(ctx, id))
			}
			if err != nil || len(list) == 0 { // the first backup resumes with what is there
				return err
			}
			m.Trees = volumerepo.Trees(list)
			result, err = repo.Run(ctx, backupjob.Job{Operation: backupjob.Maintain, Background: true, Maintenance: m}, nil)
			for _, s := range list {
				if slices.Contains(result.Health.Incomplete, s.Tree) {
					lost = append(lost, s.ID.Short())
				}
			}
			return err
		})
	})
	switch {
	case len(lost) > 0:
		damage = fmt.Sprintf("%s is damaged, and these backups cannot be restored in full: %.300s", repo.Store.URL(""), strings.Join(lost, " "))
	case result.Health.DamagedPacks > 0:
		damage = fmt.Sprintf("%d files in %s were damaged", result.Health.DamagedPacks, repo.Store.URL(""))
	}
	return damage, err
}
