package volumerepo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/files/objectstore"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup"
)

// listTimeout is for how long a target may keep a search waiting.
const listTimeout = 8 * time.Second

// Query selects repositories.
type Query struct {
	// Prefix is that of their names, from Volumes or Images on. Volume, if set, is the name of their PersistentVolume.
	Prefix, Volume string
	// Directory is on this server, and is searched besides the targets. Passphrases are tried besides the server's.
	Directory   string
	Passphrases []string
}

// Catalog is the result of a search.
type Catalog struct {
	// Backups are sorted by time.
	Backups []volumedata.Saved `json:"backups"`
	// Repositories are all that the query selects, even if they are empty.
	Repositories []volumedata.Source `json:"-"`
	// Unread says why there may be further backups.
	Unread []string `json:"unread,omitempty"`
}

// Find searches all targets, present and former ones.
func (s *Service) Find(ctx context.Context, q Query) (c Catalog, err error) {
	targets, err := s.Targets(ctx)
	if q.Directory != "" {
		targets = append(targets, s.Directory(q.Directory))
	}
	found := make([]Catalog, len(targets))
	var searches sync.WaitGroup
	for i, t := range targets {
		searches.Go(func() { found[i] = s.findIn(ctx, t, q) })
	}
	searches.Wait()
	some := slices.ContainsFunc(found, func(f Catalog) bool { return len(f.Backups) > 0 })
	for i, f := range found {
		if some && targets[i].Volumes == nil && len(f.Repositories) == 0 {
			continue // a former setting may have been a typo
		}
		c.Backups, c.Repositories, c.Unread = append(c.Backups, f.Backups...), append(c.Repositories, f.Repositories...), append(c.Unread, f.Unread...)
	}
	slices.SortStableFunc(c.Backups, func(a, b volumedata.Saved) int { return a.Time.Compare(b.Time) })
	c.Backups = slices.CompactFunc(c.Backups, func(a, b volumedata.Saved) bool { return a.ID == b.ID }) // servers may share a directory
	return c, err
}

func (s *Service) findIn(ctx context.Context, t backup.Target, q Query) (c Catalog) {
	dir, prefix := path.Split(q.Prefix)
	files, err := s.Server.Open(t)
	var entries []objectstore.File
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		entries, err = files.List(ctx, path.Clean(dir), false)
	}
	if err != nil {
		c.Unread = append(c.Unread, fmt.Sprintf("%s: %v", t.Location, err))
	}
	for _, e := range entries {
		if !e.IsDir || !strings.HasPrefix(e.Name, prefix) || q.Volume != "" && !strings.Contains(e.Name, "_"+q.Volume+"_") {
			continue
		}
		at := volumedata.Source{Target: t.Location, Repository: dir + e.Name}
		if err := c.add(ctx, s, at, q.Passphrases); err != nil {
			c.Unread = append(c.Unread, err.Error())
		}
	}
	return c
}

func (c *Catalog) add(ctx context.Context, s *Service, at volumedata.Source, passphrases []string) error {
	r, err := s.Open(ctx, at, passphrases...)
	if err != nil {
		return err
	}
	list, damaged, err := r.Snapshots(ctx)
	for _, snapshot := range list {
		if snapshot.Number() > 0 {
			c.Backups = append(c.Backups, r.Describe(snapshot))
		}
	}
	if c.Repositories = append(c.Repositories, at); len(damaged) > 0 {
		return fmt.Errorf("backup %s in %s is damaged", damaged[0].Short(), r.Store.URL(""))
	}
	return err
}

// Add stores a snapshot from Capture, with what is needed to create a claim for it. v is nil for images.
func (r *Repository) Add(ctx context.Context, s *restic.Snapshot, previous restic.Snapshot, v *corev1.PersistentVolume) error {
	if v != nil {
		s.Tags = append(s.Tags, "volume="+v.Name, "class="+v.Spec.StorageClassName, fmt.Sprint("capacity=", v.Spec.Capacity.Storage().Value()),
			"reclaim="+string(v.Spec.PersistentVolumeReclaimPolicy), "access="+string(cmp.Or(v.Spec.AccessModes...)), "namespace="+v.Spec.ClaimRef.Namespace, "claim="+v.Spec.ClaimRef.Name)
	}
	return r.AddSnapshot(ctx, s, previous)
}

// Describe returns what users see of a snapshot.
func (r *Repository) Describe(s restic.Snapshot) volumedata.Saved {
	saved := volumedata.Saved{
		Source: r.Source, Namespace: s.Tag("namespace"), Claim: s.Tag("claim"), Volume: s.Tag("volume"), Time: s.Time, Class: s.Tag("class"),
		AccessMode: corev1.PersistentVolumeAccessMode(s.Tag("access")), Files: s.Summary.Files, Bytes: s.Summary.Bytes, Added: s.Summary.Added,
		Consistency: backupjob.Consistency(s.Tag("consistency")), Hooks: s.Tag("hooks") == "true", Retained: s.Tag("reclaim") == "Retain",
	}
	saved.ID = s.ID
	saved.Capacity, _ = strconv.ParseInt(s.Tag("capacity"), 10, 64) // images have none
	return saved
}

// Load opens the repository of a backup, and reads its snapshot.
func (s *Service) Load(ctx context.Context, at volumedata.Source) (*Repository, restic.Snapshot, error) {
	r, err := s.Open(ctx, at)
	if err != nil {
		return nil, restic.Snapshot{}, err
	}
	snapshot, err := r.Snapshot(ctx, at.ID)
	if err == nil && snapshot.Number() == 0 {
		err = fmt.Errorf("%s in %s was not made by a server", at.ID.Short(), r.Store.URL(""))
	}
	return r, snapshot, err
}

// ErrNoTarget is returned if no server has backup-to.
var ErrNoTarget = errors.New("volumes are not backed up: set backup-to on a server")

// awayFor is the time after which a node that is not ready no longer gets backups and standbys, if another one can.
const awayFor = 10 * time.Minute

// IsAway reports whether a node, which may be nil, is unlikely to be back soon.
func IsAway(n *corev1.Node) bool {
	if n == nil {
		return true
	}
	c := nodeutil.ReadyCondition(n)
	return c == nil || c.Status != corev1.ConditionTrue && time.Since(c.LastTransitionTime.Time) > awayFor
}

// Choose returns the target for the backups of a node: if there is a choice, one that is not on that node.
func (s *Service) Choose(ctx context.Context, node string, nodes corelisters.NodeLister) (backup.Target, error) {
	targets, err := s.Targets(ctx)
	if targets = slices.DeleteFunc(targets, func(t backup.Target) bool { return t.Volumes == nil }); len(targets) == 0 {
		return backup.Target{}, cmp.Or(err, ErrNoTarget)
	}
	drawback := func(t backup.Target) int {
		place, onNode := backup.OnNode(t.Location)
		switch n, _ := nodes.Get(place.Node); {
		case !onNode:
			return 0
		case place.Node != s.Node && IsAway(n):
			return 3
		case place.Node == node:
			return 2
		}
		return 1
	}
	return slices.MinFunc(targets, func(a, b backup.Target) int { return drawback(a) - drawback(b) }), nil
}
