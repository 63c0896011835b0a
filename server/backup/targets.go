package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/store"
)

const (
	// targetsPrefix is followed by the name of a server. It is below encryption.FilesPrefix, so the values are encrypted.
	targetsPrefix = "skiff.internal/files/backup-targets/"
	// maxTargets is how many of its locations a server remembers.
	maxTargets = 4
)

// Target is a location that a server has had as backup-to. Servers publish theirs, so that one setting protects all
// volumes, whichever server leads, and that backups are found when their server is lost.
type Target struct {
	// Location is s3://BUCKET/PREFIX or node://NAME[/DIRECTORY]. A server's directory has the latter form, too.
	Location string `json:"location"`
	S3       S3     `json:"s3,omitzero"`
	// Passphrase is the user's, "" for none.
	Passphrase string `json:"passphrase,omitempty"`
	// Volumes is nil for a target that is only read.
	Volumes *VolumeOptions `json:"volumes,omitempty"`
}

// Directory returns the target for a directory of this server.
func (s *Server) Directory(path string) Target { return Target{Location: NodeScheme + s.Node + path} }

func (s *Server) ownTarget() Target {
	t := Target{Location: s.Options.To, S3: s.Options.S3}
	if filepath.IsAbs(t.Location) {
		t = s.Directory(t.Location)
	} else if strings.HasPrefix(t.Location, scheme) {
		t.S3 = t.S3.withEnvironment()
	}
	t.Passphrase, t.Volumes = s.Options.passphrase, s.Options.Volumes
	return t
}

// Open returns the files of a target.
func (s *Server) Open(t Target) (objectstore.Store, error) {
	switch place, ok := OnNode(t.Location); {
	case !ok:
		return NewStorage(t.Location, t.S3)
	case place.Node == s.Node:
		return objectstore.Directory{Path: cmp.Or(place.Parent, DefaultDir(s.DataDir)), Spare: true}, nil
	default:
		return s.Nodes.Store(place), nil
	}
}

// PassphraseOf returns the passphrase for new backups in a target, and the logarithm of scrypt's cost for it.
func (s *Server) PassphraseOf(t Target) (passphrase string, cost int, err error) {
	if passphrase, err = regularPassphrase(s.DataDir, t.Passphrase); passphrase == t.Passphrase {
		return passphrase, WorkFactor, err
	}
	return passphrase, RandomWorkFactor, err
}

// Passphrases returns all that this server knows and that may open a backup in a target.
func (s *Server) Passphrases(t Target) []string {
	own, _ := clusterPassphrase(s.DataDir) // then another one has to fit
	all := append([]string{t.Passphrase, s.Options.passphrase, own}, KeptPassphrases(s.DataDir)...)
	return slices.DeleteFunc(slices.Compact(all), func(p string) bool { return p == "" })
}

// PublishTarget records this server's target. It tries until that has worked, or ctx ends.
func (s *Server) PublishTarget(ctx context.Context) {
	for s.publish(ctx) != nil && chans.Sleep(ctx, time.Second) { // others report a store that does not work
	}
}

func (s *Server) publish(ctx context.Context) error {
	item, _, err := s.Records.Get(ctx, targetsPrefix+s.Node, store.ReadOptions{})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	var former, list []Target
	_ = json.Unmarshal(item.Value, &former) // there is none
	if m, _ := datadir.ReadMarker(s.DataDir); m != nil && m.RestoredFrom != "" {
		former = append(former[:min(len(former), maxTargets-2)], s.Directory(m.RestoredFrom))
	}
	if s.Options.Volumes != nil {
		list = append(list, s.ownTarget())
	}
	for _, t := range former {
		t.Volumes = nil
		list = addTarget(list, t)
	}
	value, err := json.Marshal(list[:min(len(list), maxTargets)])
	if err == nil && len(list) > 0 && !bytes.Equal(value, item.Value) {
		_, err = s.Records.Txn(ctx, store.Op{Key: targetsPrefix + s.Node, Value: value, Expect: store.AnyRevision})
	}
	return err
}

// addTarget adds a target to a list that has each location once.
func addTarget(list []Target, t Target) []Target {
	i := slices.IndexFunc(list, func(o Target) bool { return o.Location == t.Location })
	if i < 0 {
		return append(list, t)
	}
	if list[i].Volumes == nil && t.Volumes != nil {
		list[i] = t
	}
	return list
}

// Targets returns those of all servers, in the order of their names.
func (s *Server) Targets(ctx context.Context) (all []Target, err error) {
	records, err := s.Records.List(ctx, targetsPrefix, store.ListOptions{Stale: true})
	for _, item := range records.Items {
		var list []Target
		err = errors.Join(err, json.Unmarshal(item.Value, &list))
		for _, t := range list {
			if server := path.Base(item.Key); server != s.Node && !s.IsServer(server) {
				t.Volumes = nil // nobody could change its settings any more
			}
			all = addTarget(all, t)
		}
	}
	return all, err
}

// FollowTargets calls changed if there are targets, and whenever they may have changed, until ctx ends.
func (s *Server) FollowTargets(ctx context.Context, changed func()) {
	for {
		w, err := s.Records.Watch(targetsPrefix, s.Records.Revision())
		for ; err == nil; _, err = w.Next(ctx) {
			if all, err := s.Targets(ctx); err != nil || len(all) > 0 {
				changed()
			}
		}
		if w != nil {
			w.Close()
		}
		if !chans.Sleep(ctx, time.Second) {
			return
		}
	}
}

// EachArchive calls found with the archives of this cluster up to a time, the newest first, until it returns true. It
// returns why some could not be read.
func (s *Server) EachArchive(ctx context.Context, until time.Time, found func(*Archive) (bool, error)) error {
	targets, err := s.Targets(ctx)
	type candidate struct {
		ArchiveInfo
		target  Target
		storage objectstore.Store
	}
	var all []candidate
	for _, t := range addTarget(addTarget(targets, s.ownTarget()), s.Directory(DefaultDir(s.DataDir))) {
		var list []ArchiveInfo
		storage, failed := s.Open(t)
		if failed == nil {
			list, failed = List(ctx, storage)
		}
		for _, a := range list {
			if a.Cluster == s.PKI.ID()[:8] && !a.Time.After(until) {
				all = append(all, candidate{a, t, storage})
			}
		}
		if t.Volumes != nil {
			err = cmp.Or(err, failed)
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision)) })
	try := func(c candidate) (bool, error) {
		r, err := c.storage.Open(ctx, c.Name, 0, 0)
		if err != nil {
			return false, err
		}
		defer r.Close()
		a, err := OpenBounded(r, s.Passphrases(c.target)...)
		if err != nil {
			return false, fmt.Errorf("%s: %w", c.storage.URL(c.Name), err)
		}
		return found(a)
	}
	for _, c := range all {
		done, failed := try(c)
		if err = cmp.Or(err, failed); done {
			break
		}
	}
	return err
}
