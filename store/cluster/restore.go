package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"skiff/internal/atomicfile"
	"skiff/store"
	"skiff/store/fsm"
)

// seedName is the file with the initial state of a new cluster. Everything else in the data
// directory is removed. The file itself is removed last, so that an interrupted start is repeated.
const seedName = "seed.state"

// seedAdvance is how far the revision moves past the seed's revision. Clients may have seen later
// revisions, which must not be reused.
const seedAdvance = 1_000_000_000

// Backup writes the state in the format that Seed expects, and returns its revision. The backup has
// everything that was acknowledged before the call or, without a majority, this server's state. The
// store keeps running.
func (s *Store) Backup(ctx context.Context, w io.Writer) (int64, error) {
	if err := s.readBarrier(ctx); err != nil && !errors.Is(err, store.ErrUnavailable) {
		return 0, err
	}
	return fsm.WriteState(w, s.fsm.State(), s.id.Cluster)
}

// Seed makes the next Open in dir create a new cluster of this server alone, with the state that
// write writes. The contents of dir stay until then.
func Seed(dir string, write func(io.Writer) error) error {
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = atomicfile.WriteStream(SeedFile(dir), 0o600, write)
	}
	if err != nil {
		return fmt.Errorf("write the state for a new cluster: %w", err)
	}
	return nil
}

// SeedFile returns the path of the file that Seed writes. An external store can begin with it as well.
func SeedFile(dir string) string { return filepath.Join(dir, seedName) }

// hasSeed reports whether the data directory has a seed.
func (s *Store) hasSeed() (bool, error) {
	_, err := os.Stat(s.path(seedName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// removeAllButSeed removes everything except the seed from the data directory.
func (s *Store) removeAllButSeed() error {
	for _, name := range []string{identityName, purgedName, "raft", "state"} {
		if err := os.RemoveAll(s.path(name)); err != nil {
			return err
		}
	}
	return nil
}

// openSeed creates a new cluster with the seed as its first snapshot, which raft restores when it
// starts. The log is empty: with an entry from before the snapshot, raft would make joining servers
// start there, without the state.
func (s *Store) openSeed(snaps raft.SnapshotStore) (raft.SnapshotMeta, error) {
	s.id = newIdentity(s.cfg.NodeID)
	err := s.writeSeedSnapshot(snaps)
	if err == nil {
		err = s.createStable()
	}
	if err == nil {
		err = os.Remove(s.path(seedName))
	}
	if err == nil {
		err = atomicfile.SyncDir(s.path())
	}
	if err != nil {
		return raft.SnapshotMeta{}, fmt.Errorf("start from the state of a backup: %w", err)
	}
	return newestSnapshot(snaps)
}

func (s *Store) writeSeedSnapshot(snaps raft.SnapshotStore) error {
	f, err := os.Open(s.path(seedName))
	if err != nil {
		return err
	}
	defer f.Close()
	sink, err := snaps.Create(raft.SnapshotVersionMax, 1, 1, s.singleServerConfiguration(), 1, nil)
	if err != nil {
		return err
	}
	if err := fsm.AdoptState(sink, f, s.id.Cluster, seedAdvance); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// WriteStateIn writes the state of the store in dir, which is not running, like Store.Backup.
func WriteStateIn(w io.Writer, dir string) (err error) {
	if seed, err := os.Open(SeedFile(dir)); err == nil { // it has not started since
		_, err := io.Copy(w, seed)
		return errors.Join(err, seed.Close())
	}
	files, err := OpenFiles(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	state, err := files.State(false)
	if err != nil {
		return err
	}
	_, err = fsm.WriteState(w, state.State, files.Cluster)
	return errors.Join(err, state.Close())
}
