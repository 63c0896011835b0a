package eviction

import (
	"context"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/stats"
	"skiff/internal/files/diskusage"
)

// Node provides what is left of the node's resources.
type Node interface {
	observe(ctx context.Context) observations
	// disks returns which of the node's directories are on the same file system.
	disks(ctx context.Context) disks
}

// Machine is the Node on which this process runs.
type Machine struct {
	// Dir is a directory on the file system that has volumes and logs.
	Dir string
	// RuntimeDirs returns directories on the file systems with the images and with the writable layers of containers.
	RuntimeDirs func(ctx context.Context) (images, containers string, err error)
	// Pods returns the memory that all pods together use and may use, false if there is no such limit.
	Pods func() (used, limit int64, ok bool)
	// MaxPIDs returns the kernel's limit for processes and threads. If it is nil, they are not observed.
	MaxPIDs func() int64

	found atomic.Pointer[disks]
}

// disks are the file systems of a node.
type disks struct {
	// images is a directory with the images if these are on another file system than volumes and logs, else "".
	images string
	// layers is true if the writable layers of containers are there as well.
	layers bool
}

// holds reports whether containers and images are on the file system that a signal is about.
func (d disks) holds(s Signal) (containers, images bool) {
	if d.images == "" {
		return true, true
	}
	if s == ImageFsAvailable || s == ImageFsInodesFree {
		return d.layers, true
	}
	return !d.layers, false
}

// counts reports whether writable layers, and volumes and logs, are on the file system that a signal is about.
func (d disks) counts(s Signal) (layers, rest bool) {
	layers, images := d.holds(s)
	return layers, d.images == "" || !images
}

func (m *Machine) disks(ctx context.Context) disks {
	if d := m.found.Load(); d != nil {
		return *d
	}
	images, containers, err := m.RuntimeDirs(ctx)
	if err != nil {
		return disks{} // the next call asks again
	}
	var d disks
	if !diskusage.SameDisk(m.Dir, images) {
		d = disks{images: images, layers: diskusage.SameDisk(images, containers)}
	}
	m.found.Store(&d)
	return d
}

func (m *Machine) observe(ctx context.Context) observations {
	o := observations{}
	if memory, err := stats.ReadMemory(); err == nil {
		m.observeMemory(o, memory)
	}
	o.disk(m.Dir, NodeFsAvailable, NodeFsInodesFree)
	if images := m.disks(ctx).images; images != "" {
		o.disk(images, ImageFsAvailable, ImageFsInodesFree)
	} else {
		for images, node := range map[Signal]Signal{ImageFsAvailable: NodeFsAvailable, ImageFsInodesFree: NodeFsInodesFree} {
			if seen, ok := o[node]; ok {
				o[images] = seen
			}
		}
	}
	if m.MaxPIDs != nil {
		if used, limit := stats.Threads(), m.MaxPIDs(); used > 0 && limit > 0 {
			o[PIDAvailable] = observation{limit - used, limit}
		}
	}
	return o
}

// stalledPercent is the share of the last ten seconds from which waiting for memory is thrashing.
const stalledPercent = 20

func (m *Machine) observeMemory(o observations, memory stats.Memory) {
	total := int64(memory.Total)
	o[MemoryAvailable] = observation{int64(memory.Available()), total}
	if used, limit, ok := m.Pods(); ok {
		// As in the node's allocatable memory, a percentage is one of the box.
		o[allocatableMemory] = observation{limit - used, total}
	}
	if p := cgroup.ReadPressure(); p != nil && p.Memory.Some.Avg10 >= stalledPercent {
		o[stalledMemory] = observation{int64(memory.Obtainable), total}
	}
}

// disk observes a file system. Some, such as btrfs, have no limit for inodes.
func (o observations) disk(dir string, space, files Signal) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Blocks == 0 {
		return
	}
	o[space] = observation{int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize)}
	if st.Files > 0 {
		o[files] = observation{int64(st.Ffree), int64(st.Files)}
	}
}
