package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"skiff/internal/files/atomicfile"
	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/mvcc"
)

// seedName is the file with the initial state of a new cluster. Everything else in the data
// directory is replaced. The file itself is removed last, so that an interrupted start is repeated.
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
	next := s.currentLedger().successor(s.Revision(), peersOf(s.servers()))
	next.Restored = true
	return writeSeed(w, next, s.fsm.State(), s.id.Cluster)
}

// writeSeed writes a state with the ledger of the branch that begins with it, and returns its revision.
func writeSeed(w io.Writer, next *ledger, state *mvcc.State, cluster string) (int64, error) {
	note, err := json.Marshal(next)
	if err == nil {
		err = fsm.WriteNote(w, note)
	}
	if err != nil {
		return 0, fmt.Errorf("write the state: %w", err)
	}
	return fsm.WriteState(w, state, cluster)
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

// Inherit tells the store that was seeded in dir that it replaces the one in replaced, on the same box. It then
// supersedes all halves of the cluster that the old store knew, even those that still run. The old store may be
// running, damaged or missing.
func Inherit(dir, replaced string) error {
	l, _ := readLedger(replaced)
	l = cmp.Or(l, &ledger{})
	l.InPlace = true
	return l.write(dir)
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
		err = s.writeSeedLedger()
	}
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

// writeSeedLedger writes the ledger of the new branch. The directory may have one of the branch that it replaces.
func (s *Store) writeSeedLedger() error {
	f, err := os.Open(s.path(seedName))
	if err != nil {
		return err
	}
	defer f.Close()
	note, err := fsm.ReadNote(f)
	if err != nil {
		return err
	}
	next := &ledger{}
	if note != nil {
		err = json.Unmarshal(note, next)
	} else if _, err = f.Seek(0, io.SeekStart); err == nil { // from an earlier version, or from etcd
		var sum fsm.Summary
		sum, err = fsm.ReadState(f)
		next = newLedger(sum.Cluster, sum.Revision).successor(sum.Revision, nil)
		next.Restored = true
	}
	if err != nil {
		return err
	}
	if len(next.Own.Forks) == 0 {
		return errors.New("it does not say which cluster it is from")
	}
	next.Own.ID, next.Own.Forks[0].Branch = s.id.Cluster, s.id.Cluster
	next.InPlace = next.Restored && slices.ContainsFunc(next.Former, func(p peer) bool { return p.Address == string(s.address()) })
	for _, address := range s.cfg.Seeds {
		next.addFormer(peer{Address: address})
	}
	if old, _ := readLedger(s.cfg.Dir); old != nil { // a damaged one is replaced
		next.outrank(old)
		// A second trial on the same box must not stop the cluster either.
		next.InPlace = (next.InPlace || old.InPlace) && !old.Own.Disowned
	}
	return next.write(s.cfg.Dir)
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
	conf, err := files.Servers()
	if err != nil {
		return err
	}
	state, err := files.State(false)
	if err != nil {
		return err
	}
	l, err := files.ledger(state.State.Revision())
	if err == nil {
		next := l.successor(state.State.Revision(), peersOf(conf.Servers))
		next.Restored = true
		_, err = writeSeed(w, next, state.State, files.Cluster)
	}
	return errors.Join(err, state.Close())
}
