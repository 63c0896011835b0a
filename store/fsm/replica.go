package fsm

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"skiff/store"
	"skiff/store/mvcc"
)

// ReplicaConfig names the files of a server that is not running.
type ReplicaConfig struct {
	// Dir holds the state file.
	Dir string
	// Cluster and Boot are the same as in Config.
	Cluster, Boot string
	Snapshots     raft.SnapshotStore
	Log           raft.LogStore
	// Rebuild ignores the state file, and reads the last snapshot and the log instead.
	Rebuild bool
}

// Replica is the state in the files of a server that is not running. Changes that the state file
// lacks are kept in memory, and nothing is written.
type Replica struct {
	State *mvcc.State
	// Applied is the index of the last log entry in the state.
	Applied uint64
	// LastWritten is when the last entry was written, zero if the log no longer has it.
	LastWritten time.Time
	// FromFile reports whether the state was read from the state file, and not from the last
	// snapshot.
	FromFile bool

	db *bbolt.DB
}

// OpenReplica reads the state of a server that is not running: the state file, or the last snapshot
// if a power cut has invalidated the file, followed by the rest of the log.
func OpenReplica(files ReplicaConfig) (*Replica, error) {
	r := &Replica{}
	err := r.open(files)
	if err == nil {
		err = r.replay(files.Log)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the state: %w", err), r.Close())
	}
	return r, nil
}

// Close closes the state file.
func (r *Replica) Close() error {
	if r.State != nil {
		r.State.EndBatch()
	}
	if r.db == nil {
		return nil
	}
	return r.db.Close()
}

func (r *Replica) open(files ReplicaConfig) error {
	all, err := files.Snapshots.List()
	if err != nil {
		return err
	}
	newest := &raft.SnapshotMeta{}
	if len(all) > 0 {
		newest = all[0]
	}
	trusted, err := files.trusted()
	if err != nil {
		return err
	}
	if trusted {
		if err := r.openFile(filepath.Join(files.Dir, stateFile)); err != nil || r.Applied >= newest.Index {
			r.FromFile = err == nil
			return err
		}
		if err := r.db.Close(); err != nil {
			return err
		}
		r.db = nil
	}
	return r.load(files.Snapshots, newest)
}

// trusted makes the same decision as FSM.openMark, without writing anything.
func (r *ReplicaConfig) trusted() (bool, error) {
	if r.Rebuild {
		return false, nil
	}
	path := filepath.Join(r.Dir, markFile)
	m, err := readMark(path)
	if err != nil || m == nil {
		return false, err
	}
	return m.trusted(r.Boot), m.check(path, r.Cluster)
}

func (r *Replica) openFile(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, NoStatistics: true})
	if err != nil {
		return fmt.Errorf("open the state file %s: %w", path, err)
	}
	r.db = db
	pos, err := readPosition(db, path)
	if err != nil {
		return err
	}
	r.Applied = pos.applied
	r.State = mvcc.NewState(&backend{db: db, active: mvcc.NewTable()}, pos.revision, mvcc.Limits{})
	return nil
}

// load reads the state from a snapshot, or starts with an empty one if there is none.
func (r *Replica) load(snapshots raft.SnapshotStore, newest *raft.SnapshotMeta) error {
	table := mvcc.NewTable()
	r.Applied = newest.Index
	if newest.Index == 0 {
		r.State = mvcc.NewState(table, 0, mvcc.Limits{})
		return nil
	}
	_, rc, err := snapshots.Open(newest.ID)
	if err != nil {
		return err
	}
	defer rc.Close()
	s, err := newReader(rc)
	if err != nil {
		return err
	}
	for count := uint64(0); ; count++ {
		item, ok, err := s.next(count)
		if err != nil {
			return err
		}
		if !ok {
			r.State = mvcc.NewState(table, s.revision, mvcc.Limits{})
			return nil
		}
		table.Put(item)
	}
}

// replay applies the log entries after the state.
func (r *Replica) replay(log raft.LogStore) error {
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	var newest raft.Log
	if last > 0 && log.GetLog(last, &newest) == nil { // errors are reported below
		r.LastWritten = newest.AppendedAt
	}
	for index := r.Applied + 1; index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("entry %d of the raft log: %w", index, err)
		}
		if entry.Type == raft.LogCommand {
			if _, err := apply(r.State, entry.Data); err != nil {
				return fmt.Errorf("entry %d of the raft log: %w", index, err)
			}
		}
		r.State.EndBatch()
		r.Applied = index
	}
	return nil
}

// apply applies a command, and returns the results of its transactions. An error means that the
// state is unknown; failed transactions report their errors in the results.
func apply(state *mvcc.State, data []byte) ([]Result, error) {
	c, err := Decode(data)
	if err != nil {
		return nil, err
	}
	switch c.Kind {
	case KindCompact:
		state.Compact(c.Revision)
	case KindAdvance:
		state.Advance(state.Revision() + c.Revision)
	case KindTxns:
		results := make([]Result, len(c.Txns))
		for i, ops := range c.Txns {
			if results[i], err = applyTxn(state, ops); err != nil {
				return nil, err
			}
		}
		return results, nil
	}
	return nil, nil
}

func applyTxn(state *mvcc.State, ops []store.Op) (Result, error) {
	revisions, err := state.Apply(ops)
	if mvcc.IsBackendError(err) {
		return Result{}, fmt.Errorf("apply a transaction: %w", err)
	}
	return Result{Revisions: revisions, Err: err}, nil
}
