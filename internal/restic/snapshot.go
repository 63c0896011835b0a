package restic

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Root is the only entry in the tree of a snapshot. As a directory, it has the owner and the mode of the volume itself.
const Root = "data"

// maxSnapshots bounds the number of snapshots in a repository.
const maxSnapshots = 5000

// Snapshot is the state of a directory at one time.
type Snapshot struct {
	ID       ID        `json:"-"`
	Time     time.Time `json:"time"`
	Tree     ID        `json:"tree"`
	Paths    []string  `json:"paths"`
	Hostname string    `json:"hostname"`
	// Tags are KEY=VALUE.
	Tags    []string `json:"tags,omitempty"`
	Summary Summary  `json:"summary"`
}

// Summary describes how a snapshot was made.
type Summary struct {
	// Start is by the clock of the files. Those that had not changed since then were read in a stable state.
	Start time.Time `json:"backup_start"`
	End   time.Time `json:"backup_end"`
	// Files and Bytes are what the snapshot contains, and Added the bytes by which it grew the repository.
	Files int64 `json:"total_files_processed"`
	Bytes int64 `json:"total_bytes_processed"`
	Added int64 `json:"data_added_packed"`
}

// Tag returns the value of a tag, "" if there is none.
func (s *Snapshot) Tag(key string) string {
	for _, tag := range s.Tags {
		if value, ok := strings.CutPrefix(tag, key+"="); ok {
			return value
		}
	}
	return ""
}

// Number counts the snapshots of a repository from 1. Unlike a clock, it never goes back. It is 0 for those of restic.
func (s *Snapshot) Number() int {
	n, _ := strconv.Atoi(s.Tag("number"))
	return n
}

// Snapshots returns the snapshots in the order in which they were made, and the IDs of those that are damaged.
func (r *Repository) Snapshots(ctx context.Context) (list []Snapshot, damaged []ID, err error) {
	ids, err := r.list(ctx, "snapshots")
	if len(ids) > maxSnapshots {
		return nil, nil, fmt.Errorf("%s has more than %d snapshots", r.Store.URL(""), maxSnapshots)
	}
	for _, id := range ids {
		switch s, err := r.Snapshot(ctx, id); {
		case errors.Is(err, ErrDamaged):
			damaged = append(damaged, id)
		case errors.Is(err, fs.ErrNotExist): // removed in the meantime
		case err != nil:
			return nil, nil, err
		default:
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b Snapshot) int { return cmp.Or(cmp.Compare(a.Number(), b.Number()), a.Time.Compare(b.Time)) })
	return list, damaged, err
}

// Snapshot reads one snapshot. Unless Skiff has added it, it only has its time and its tree.
func (r *Repository) Snapshot(ctx context.Context, id ID) (Snapshot, error) {
	s := Snapshot{ID: id}
	err := r.readJSON(ctx, "snapshots/"+id.String(), &s)
	if last := len(s.Tags) - 1; last >= 0 {
		signature := s.Tags[last]
		if s.Tags = s.Tags[:last]; hmac.Equal([]byte(signature), []byte(r.sign(&s))) {
			return s, err
		}
	}
	return Snapshot{ID: id, Time: s.Time, Tree: s.Tree}, err
}

func (r *Repository) sign(s *Snapshot) string {
	mac := hmac.New(sha256.New, r.Signer)
	_ = json.NewEncoder(mac).Encode(s) // Skiff's own can be encoded
	return fmt.Sprintf("signature=%.16x", mac.Sum(nil))
}

// AddSnapshot stores a snapshot that follows another one, which may be zero, and sets its ID.
func (r *Repository) AddSnapshot(ctx context.Context, s *Snapshot, previous Snapshot) (err error) {
	s.Paths, s.Hostname, s.Tags = []string{"/" + Root}, author, append(s.Tags, fmt.Sprint("number=", previous.Number()+1))
	s.Time, s.Summary.Start, s.Summary.End = s.Time.UTC(), s.Summary.Start.UTC(), s.Summary.End.UTC()
	s.Tags = append(s.Tags, r.sign(s))
	s.ID, err = r.write(ctx, "snapshots", encode(s))
	return err
}

// Forget removes a snapshot. Its data stays until Maintain removes it.
func (r *Repository) Forget(ctx context.Context, id ID) error {
	return r.Store.Remove(ctx, "snapshots/"+id.String())
}

// SetAsideSnapshot takes a damaged snapshot out of use.
func (r *Repository) SetAsideSnapshot(ctx context.Context, id ID) error {
	return r.setAside(ctx, "snapshots/"+id.String())
}
