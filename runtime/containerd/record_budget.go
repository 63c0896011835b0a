package containerd

import (
	"fmt"

	"github.com/containerd/errdefs"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"skiff/internal/host/memory"
)

// A few bytes of a pod, or the configuration of its image, can become megabytes in the record of each container. Records are in
// /run and on the heap, outside of the pod's limits. So they are weighed in the transaction that creates them.

const (
	// largeRecord is the size from which a record is not ordinary. Most have 5 to 30 KiB, and variables count twice.
	largeRecord = 128 << 10
	// minRecordRoom lets the smallest box run 110 ordinary pods, or a container with 500 KiB of variables.
	minRecordRoom = 4 << 20
)

// record describes what the database has about a container or a sandbox.
type record struct {
	namespace string // of its pod
	// name is the same for all instances of a container of a pod.
	name string
	size int64
}

// recordRoom returns the budget of a node whose working copies are in dir. /run needs up to three times as much: for the record, for
// that of the container's last instance, and for its bundle.
func recordRoom(dir string) (int64, error) {
	var run unix.Statfs_t
	if err := unix.Statfs(dir, &run); err != nil {
		return 0, fmt.Errorf("find the size of %s: %w", dir, err)
	}
	room := memory.Total() / 64
	if size := int64(run.Blocks) * int64(run.Bsize); size > 0 { // 0 means no limit
		room = min(room, size/10) // all budgets together are three times the room
	}
	return max(room, minRecordRoom), nil
}

// withinBudget returns a transaction like change, which fails if that adds a record for which there is no room.
func withinBudget(change func(*bbolt.Tx) error, room int64) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		before := countRecords(tx)
		if err := change(tx); err != nil || countRecords(tx) <= before {
			return err
		}
		added, others := readRecords(tx)
		return added.admit(others, room)
	}
}

// admit returns an error unless r fits next to the others. The ordinary records of all namespaces share twice the room, and
// each must leave as much as it takes, so that it takes about eight greedy ones to keep out the next. The large ones share the
// room, and one namespace gets half of it.
//
// The kubelet keeps a container's last instance, which must not keep it from restarting. So only the largest one counts.
func (r record) admit(others []record, room int64) error {
	large := r.size >= largeRecord
	largest := map[string]record{}
	for _, o := range others {
		if (o.size >= largeRecord) == large && o.size > largest[o.name].size {
			largest[o.name] = o
		}
	}
	if last, restarts := largest[r.name]; restarts && r.size <= last.size {
		return nil // also if an earlier version has exceeded the budget
	}
	largest[r.name] = r
	var ofNode, ofNamespace int64
	for _, o := range largest {
		if ofNode += o.size; o.namespace == r.namespace {
			ofNamespace += o.size
		}
	}
	switch share := room - (ofNode-ofNamespace)/2; {
	case !large && ofNamespace > share:
		return r.refusal("the containers of namespace "+r.namespace, ofNamespace, max(share, 0))
	case large && ofNamespace > room/2:
		return r.refusal("the large containers of namespace "+r.namespace, ofNamespace, room/2)
	case large && ofNode > room:
		return r.refusal("all large containers", ofNode, room)
	}
	return nil
}

func (r record) refusal(who string, total, limit int64) error {
	return fmt.Errorf("no room for its configuration (variables, arguments, mounts and annotations, also the image's): that takes %d KiB, and %s have %d of %d KiB left on this node: %w",
		r.size>>10, who, max(limit-total+r.size, 0)>>10, limit>>10, errdefs.ErrResourceExhausted)
}
