package eviction

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/diskusage"
)

// account compares what pods and volumes give up with what becomes available, see diskusage.FreeTimeout.
type account struct {
	// used and available are the last measurement.
	used, available int64
	// unfreed is what has been given up but is not available yet. It is expected until the deadline.
	unfreed  int64
	deadline time.Time
}

// accountKey is the bytes or the inodes of a file system. Several signals can be about the same one.
type accountKey struct {
	resource   corev1.ResourceName
	hasVolumes bool
}

// unfreed records how much pods and volumes use of what a signal is about, and what was seen before that was
// measured. It returns how much more is about to become available.
func (m *Manager) unfreed(ctx context.Context, s Signal, used int64, seen observation) int64 {
	used = min(used, seen.capacity-seen.available) // a tree that is too deep to be measured counts as huge
	_, hasVolumes := m.deps.Node.disks(ctx).counts(s)
	key, now := accountKey{kinds[s].resource, hasVolumes}, time.Now()
	a := m.accounts[key] // in the zero value, nothing has been given up
	if now.After(a.deadline) {
		a.unfreed = 0
	}
	change := (a.used - used) - max(seen.available-a.available, 0)
	if change > 0 {
		a.deadline = now.Add(diskusage.FreeTimeout)
	}
	a.used, a.available, a.unfreed = used, seen.available, max(a.unfreed+change, 0)
	m.accounts[key] = a
	return a.unfreed
}
