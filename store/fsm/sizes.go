package fsm

import (
	"sync/atomic"

	"skiff/store/prealloc"
)

// sizes has upper bounds for the disk space that the state needs, in bytes. It is safe for concurrent use.
type sizes struct {
	// active and frozen are the sizes of the tables in memory.
	active, frozen atomic.Int64
}

// Unflushed returns the size of the changes that the state file lacks, in bytes.
func (f *FSM) Unflushed() int64 {
	if _, busy := f.flusher.unfinished(); busy {
		return f.sizes.active.Load() + f.sizes.frozen.Load()
	}
	return f.sizes.active.Load()
}

// Backlogged reports whether too many changes are in memory, because the state file cannot be written.
func (f *FSM) Backlogged() bool {
	return f.CheckWritable() != nil && f.sizes.active.Load() > 4*int64(f.cfg.FlushBytes)
}

// MaxSnapshotSize returns the size of a snapshot in bytes if nothing can be compressed, which tenants can arrange.
func (f *FSM) MaxSnapshotSize() int64 {
	size := f.Size() + f.Unflushed()
	if items, known := f.state.Size(); known {
		return min(size, items) // the state file never shrinks
	}
	return size
}

// Reserve makes sure that the state file can grow to size bytes, even if the disk fills up.
func (f *FSM) Reserve(size int64) error { return prealloc.Grow(f.statePath(), size) }
