package offline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store/cluster"
	"skiff/store/fsm"
	"skiff/store/mvcc"
)

// Report describes the contents of a store.
type Report struct {
	// Cluster and Node are the cluster's identity and the server's name.
	Cluster, Node string
	// Revision is the revision of the last change.
	Revision int64
	// Resources are the objects by resource, the largest first.
	Resources []Usage
	// Largest are the largest objects, by key.
	Largest []Usage
	// Log describes the raft log.
	Log Log
}

// Usage is the space that objects or changes take.
type Usage struct {
	Name string
	// Count is the number of objects or changes, Bytes the size of their values.
	Count, Bytes int64
}

// Log describes the raft log and the last snapshot.
type Log struct {
	// First and Last are the indexes of its entries, 0 for none.
	First, Last uint64
	// FirstWritten and LastWritten are when these entries were written, zero if unknown.
	FirstWritten, LastWritten time.Time
	// Snapshot is the last log index in the last snapshot, and SnapshotBytes the snapshot's size; 0
	// for none.
	Snapshot      uint64
	SnapshotBytes int64
	// Servers are the servers of the latest configuration.
	Servers []raft.Server
	// Changes are the changes in the log by resource, the largest first.
	Changes []Usage
}

// maxLargest is how many objects a Report lists.
const maxLargest = 10

// Inspect reads the whole store in dir.
func Inspect(dir string) (_ *Report, err error) {
	files, err := cluster.OpenFiles(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	r := &Report{Cluster: files.Cluster, Node: files.Node}
	if err := r.readLog(files); err != nil {
		return nil, err
	}
	return r, r.readState(files)
}

func (r *Report) readState(files *cluster.Files) (err error) {
	state, err := files.State(false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	v, revision, err := state.State.View()
	if err != nil {
		return err
	}
	defer v.Close()
	r.Revision = revision
	kinds := usageByResource{}
	v.Ascend("", "", func(b mvcc.Borrowed) bool {
		key := string(b.Key)
		if b.Item != nil {
			key = b.Item.Key
		}
		kinds.add(key, b.Len())
		r.Largest = append(r.Largest, Usage{Name: key, Count: 1, Bytes: int64(b.Len())})
		if len(r.Largest) >= 2*maxLargest {
			r.Largest = bySize(r.Largest)[:maxLargest]
		}
		return true
	})
	r.Largest = bySize(r.Largest)
	r.Largest = r.Largest[:min(maxLargest, len(r.Largest))]
	r.Resources = kinds.list()
	return nil
}

func (r *Report) readLog(files *cluster.Files) error {
	servers, err := files.Servers()
	if err != nil {
		return err
	}
	r.Log.Servers = servers.Servers
	all, err := files.Snapshots.List()
	if err != nil {
		return err
	}
	if len(all) > 0 {
		r.Log.Snapshot, r.Log.SnapshotBytes = all[0].Index, all[0].Size
	}
	changes := usageByResource{}
	err = eachEntry(files, func(entry *raft.Log) error {
		if r.Log.First == 0 {
			r.Log.First = entry.Index
		}
		if r.Log.FirstWritten.IsZero() {
			r.Log.FirstWritten = entry.AppendedAt // a cluster's first entry has none
		}
		r.Log.Last, r.Log.LastWritten = entry.Index, entry.AppendedAt
		return countChanges(entry, changes)
	})
	r.Log.Changes = changes.list()
	return err
}

// eachEntry calls f for all entries of the log.
func eachEntry(files *cluster.Files, f func(*raft.Log) error) error {
	first, err := files.Log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := files.Log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	snapshots, err := files.Snapshots.List()
	if err != nil {
		return err
	}
	for index := first; index <= last; index++ {
		var entry raft.Log
		err := files.Log.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && len(snapshots) > 0 && index <= snapshots[0].Index {
			continue // the leader has sent a snapshot instead
		}
		if err == nil {
			err = f(&entry)
		}
		if err != nil {
			return fmt.Errorf("entry %d of the raft log: %w", index, err)
		}
	}
	return nil
}

func countChanges(entry *raft.Log, changes usageByResource) error {
	if entry.Type != raft.LogCommand {
		return nil
	}
	c, err := fsm.Decode(entry.Data)
	if err != nil {
		return err
	}
	for _, ops := range c.Txns {
		for i := range ops {
			changes.add(ops[i].Key, len(ops[i].Value))
		}
	}
	return nil
}

// usageByResource maps resources, the first segments of keys, to their usage.
type usageByResource map[string]*Usage

func (u usageByResource) add(key string, size int) {
	resource, _, _ := strings.Cut(key, "/")
	one := u[resource]
	if one == nil {
		one = &Usage{Name: resource}
		u[resource] = one
	}
	one.Count++
	one.Bytes += int64(size)
}

func (u usageByResource) list() []Usage {
	list := make([]Usage, 0, len(u))
	for _, one := range u {
		list = append(list, *one)
	}
	return bySize(list)
}

func bySize(list []Usage) []Usage {
	slices.SortFunc(list, func(a, b Usage) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Name, b.Name))
	})
	return list
}
