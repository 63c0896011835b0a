package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"skiff/store/fsm"
	"skiff/store/raftlog"
	"skiff/store/snapshots"
)

// Files are the open files of a store that is not running. No process can open the store until they
// are closed.
type Files struct {
	// Cluster and Node are the cluster's identity and the server's name.
	Cluster, Node string
	Log           *raftlog.Log
	Snapshots     *snapshots.Store

	dir  string
	lock *os.File
}

// OpenFiles opens the files of the store in dir.
func OpenFiles(dir string) (*Files, error) {
	f := &Files{dir: dir}
	if err := f.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open the store in %s: %w", dir, err), f.Close())
	}
	return f, nil
}

func (f *Files) open() error {
	id, err := readIdentity(f.path(identityName))
	if err != nil {
		return err
	}
	if id == nil {
		return fmt.Errorf("it is not a store: %s is missing", f.path(identityName))
	}
	f.Cluster, f.Node = id.Cluster, id.Node
	if f.lock, err = lockDir(f.dir); err != nil {
		return err
	}
	if f.Snapshots, err = snapshots.Open(f.path("raft", "snapshots")); err != nil {
		return err
	}
	f.Log, err = raftlog.Open(raftlog.Options{Dir: f.path("raft"), Spares: spareJournals, Volatile: fsm.Volatile})
	return err
}

func (f *Files) path(elem ...string) string {
	return filepath.Join(append([]string{f.dir}, elem...)...)
}

// Close closes the files.
func (f *Files) Close() error {
	var errs []error
	if f.Log != nil {
		errs = append(errs, f.Log.Close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Close())
	}
	return errors.Join(errs...)
}

// State returns the state in the files. If rebuild is set, it ignores the state file. Close the
// state before the files.
func (f *Files) State(rebuild bool) (*fsm.Replica, error) {
	return fsm.OpenReplica(fsm.ReplicaConfig{
		Dir: f.path("state"), Cluster: f.Cluster, Boot: fsm.BootID(), Snapshots: f.Snapshots, Log: f.Log, Rebuild: rebuild,
	})
}

// ledger returns the server's ledger, or a new one for the revision of its state.
func (f *Files) ledger(revision int64) (*ledger, error) {
	l, err := readLedger(f.dir)
	if l == nil && err == nil {
		l = newLedger(f.Cluster, revision)
	}
	return l, err
}

// Servers returns the latest configuration in the log or the last snapshot. It may not have been
// committed.
func (f *Files) Servers() (raft.Configuration, error) {
	newest, err := newestSnapshot(f.Snapshots)
	if err != nil {
		return raft.Configuration{}, err
	}
	first, err := f.Log.FirstIndex()
	if err != nil {
		return raft.Configuration{}, err
	}
	last, err := f.Log.LastIndex()
	if err != nil {
		return raft.Configuration{}, err
	}
	for index := last; index > 0 && index >= first && index > newest.Index; index-- {
		var entry raft.Log
		if err := f.Log.GetLog(index, &entry); err != nil {
			return raft.Configuration{}, fmt.Errorf("entry %d of the raft log: %w", index, err)
		}
		if entry.Type == raft.LogConfiguration {
			return withoutMarks(raft.DecodeConfiguration(entry.Data)), nil
		}
	}
	return withoutMarks(newest.Configuration), nil
}
