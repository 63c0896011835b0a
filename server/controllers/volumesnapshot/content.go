package volumesnapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

// maxSnapshots is the number of snapshots that one volume can have on a node.
const maxSnapshots = 250

// parseHandle parses NODE/DIRECTORY/ID.
func parseHandle(handle string) (at volumedata.Source, err error) {
	parts := strings.Split(handle, "/")
	if len(parts) != 3 || parts[0] == "" || at.ID.UnmarshalText([]byte(parts[2])) != nil {
		return at, fmt.Errorf("%.100q is not the handle of a snapshot", handle)
	}
	at.Place = volumedata.Place{Node: parts[0], Area: volumedata.Snapshots, Name: parts[1]}
	return at, nil
}

func (r *reconciler) lock(node string) (unlock func()) {
	mu, _ := r.nodes.LoadOrStore(node, new(sync.Mutex))
	mu.(*sync.Mutex).Lock()
	return mu.(*sync.Mutex).Unlock
}

func (r *reconciler) reconcileContent(ctx context.Context, name string) (reconcile.Result, error) {
	c, err := r.get(ctx, contents, "", name)
	if err != nil || c.Spec.Driver != volumeapi.Provisioner {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if c.DeletionTimestamp != nil {
		if err := r.erase(ctx, c); err != nil {
			return r.report(ctx, contents, c, status{}, err)
		}
		// The installed controller leaves its finalizer to the driver.
		c.Finalizers = slices.DeleteFunc(c.Finalizers, func(f string) bool {
			return f == finalizer || f == commonPrefix+"volumesnapshotcontent-bound-protection"
		})
		return reconcile.Result{}, reconcile.IgnoreNotFound(r.patch(ctx, contents, c, fields{}))
	}
	if reconcile.NeedsFinalizer(c, finalizer) {
		if err := r.toggleFinalizer(ctx, contents, c); err != nil {
			return reconcile.Result{}, err
		}
	}
	saved, err := r.ensure(ctx, c)
	if c.Status.Ready && err != nil && !errors.Is(err, fs.ErrNotExist) && !r.hasLeft(saved.Place.Node) { // it is only out of reach
		return reconcile.Result{RequeueAfter: time.Minute}, nil
	}
	if now, failed := r.get(ctx, contents, "", name); failed == nil && now.UID == c.UID { // the handle must not get lost if it was deleted meanwhile
		c = now
	}
	return r.report(ctx, contents, c, status{
		Ready: true, Handle: path.Join(saved.Place.Node, saved.Place.Name, saved.ID.String()), Time: saved.Time.UnixNano(), Size: saved.Capacity,
	}, err)
}

func (r *reconciler) hasLeft(node string) bool {
	_, err := r.Informers.Nodes().Lister().Get(node)
	return err != nil
}

// ensure returns the snapshot of a content, which it takes if there is none yet.
func (r *reconciler) ensure(ctx context.Context, c *object) (saved volumedata.Saved, err error) {
	if handle := cmp.Or(c.Status.Handle, c.Spec.Source.Handle); handle != "" {
		if saved.Source, err = parseHandle(handle); err != nil {
			return saved, err
		}
		repo, s, err := r.Repositories.Load(ctx, saved.Source)
		if err != nil {
			return saved, err
		}
		return repo.Describe(s), nil
	}
	v, err := r.Informers.PersistentVolumes().Lister().Get(c.Spec.Source.Volume)
	if err != nil {
		return saved, err
	}
	nodes, _ := r.Informers.Nodes().Lister().List(labels.Everything()) // a cache, which never fails
	node := volumedata.NodeOf(v, nodes)
	if node == nil || !volumeapi.IsLocal(v) || v.Spec.ClaimRef == nil || v.Spec.ClaimRef.Namespace != c.Spec.Snapshot.Namespace || v.Annotations[volumedata.AnnotationUnavailable] != "" {
		return saved, fmt.Errorf("volume %s is not available", v.Name)
	}
	defer r.lock(node.Name)()
	repo, err := r.Repositories.Create(ctx, volumedata.Source{Place: volumedata.Place{Node: node.Name, Area: volumedata.Snapshots, Name: volumedata.NameOf(v)}})
	if err != nil {
		return saved, err
	}
	repo.Limit = r.Repositories.LimitFor(v)
	s, err := r.take(ctx, repo, v, string(c.UID))
	if err != nil {
		_ = r.prune(ctx, repo) // otherwise, with the next deletion
	}
	return repo.Describe(s), err
}

// take takes a snapshot with a label, unless a former leader has.
func (r *reconciler) take(ctx context.Context, repo *volumerepo.Repository, v *corev1.PersistentVolume, label string) (previous restic.Snapshot, err error) {
	list, _, err := repo.Snapshots(ctx)
	for _, previous = range list {
		if previous.Tag("content") == label {
			return previous, nil
		}
	}
	if err != nil || len(list) >= maxSnapshots {
		return previous, cmp.Or(err, fmt.Errorf("the volume has %d snapshots: delete some", len(list)))
	}
	job := volumedata.JobRequest{Volume: volumeapi.PathOf(v), Place: repo.Source.Place, MaxFreeze: r.maxFreeze(v), Background: true}
	s, result, err := repo.Capture(ctx, repo.Source.Place.Node, job, previous, nil)
	if err = cmp.Or(err, volumerepo.CheckConsistent(job, result)); err != nil {
		return s, err
	}
	s.Tags = append(s.Tags, "content="+label)
	err = repo.Add(ctx, &s, previous, v)
	return s, err
}

func (r *reconciler) maxFreeze(v *corev1.PersistentVolume) time.Duration {
	class, _ := r.Informers.StorageClasses().Lister().Get(v.Spec.StorageClassName)
	claim, _ := r.Informers.PersistentVolumeClaims().Lister().PersistentVolumeClaims(v.Spec.ClaimRef.Namespace).Get(v.Spec.ClaimRef.Name)
	policy, _ := volumedata.PolicyOf(cmp.Or(class, &storagev1.StorageClass{}).Parameters, cmp.Or(claim, &corev1.PersistentVolumeClaim{}).Annotations)
	return policy.MaxFreeze
}

// erase removes the data of a deleted content, unless it is retained.
func (r *reconciler) erase(ctx context.Context, c *object) error {
	at, err := parseHandle(c.Status.Handle)
	if err != nil || c.Spec.DeletionPolicy != "Delete" || r.hasLeft(at.Place.Node) {
		return nil
	}
	all, _ := r.Informers.PersistentVolumes().Lister().List(labels.Everything())
	if slices.ContainsFunc(all, func(v *corev1.PersistentVolume) bool { return volumedata.StatusOf(v).Transfer.From.ID == at.ID }) {
		return errors.New("it is deleted when the volumes that are made from it are complete")
	}
	defer r.lock(at.Place.Node)()
	repo, err := r.Repositories.Open(ctx, at)
	if err != nil {
		return err
	}
	return cmp.Or(repo.Forget(ctx, at.ID), r.prune(ctx, repo))
}

func (r *reconciler) prune(ctx context.Context, repo *volumerepo.Repository) error {
	list, damaged, err := repo.Snapshots(ctx)
	switch at := repo.Source.Place; {
	case err != nil || len(damaged) > 0:
	case len(list) == 0:
		err = r.Repositories.Nodes.Discard(ctx, volumedata.Discard{Place: at})
	default:
		job := backupjob.Job{Operation: backupjob.Maintain, Background: true, Maintenance: restic.Maintenance{Trees: volumerepo.Trees(list)}}
		_, err = repo.RunOn(ctx, at.Node, volumedata.JobRequest{Job: job, Place: at}, nil)
	}
	return err
}
