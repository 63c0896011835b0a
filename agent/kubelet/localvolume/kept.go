package localvolume

import (
	"context"
	"errors"
	"maps"
	"time"

	"skiff/internal/files/diskusage"
)

// A deleted volume can still grow. A pod keeps it out of the trash if the claim's finalizer was removed, and writes to
// it in the trash through a file descriptor that the volume's last pod has passed on. So a namespace's deleted volumes
// are measured again when it asks for new ones.

// recountPeriod is how often that happens at most.
const recountPeriod = time.Minute

// keep records that a volume's claim is gone, while a pod still has it. The caller holds m.mu.
func (m *Manager) keep(p place) {
	if _, ok := m.kept[p]; !ok {
		m.kept[p] = diskusage.Usage{}
		m.wakeSweep()
	}
}

// keptIn returns such volumes in a directory, as if they were in its trash. The caller holds m.mu.
func (m *Manager) keptIn(dir directory) (list []entry) {
	for p, usage := range m.kept {
		if p.dir == dir && m.cfg.InUse(p.live()) {
			e := entry{place: p, Volume: p.describe(), Inodes: usage.Inodes}
			e.Bytes = usage.Bytes
			list = append(list, e)
		}
	}
	return list
}

// requestRecount makes the next sweep measure the deleted volumes of a namespace again. The caller holds m.mu.
func (m *Manager) requestRecount(namespace string) {
	maps.DeleteFunc(m.recounted, func(_ string, at time.Time) bool { return time.Since(at) >= recountPeriod })
	if _, recent := m.recounted[namespace]; !recent {
		m.recounted[namespace], m.recount[namespace] = time.Now(), true
		m.wakeSweep()
	}
}

// measureDeleted measures the deleted volumes in a directory that are new, or belong to one of these namespaces.
func (m *Manager) measureDeleted(ctx context.Context, dir directory, trash []entry, namespaces map[string]bool) (err error) {
	due := func(e entry) bool { return (e.Inodes == 0 || namespaces[e.Namespace]) && ctx.Err() == nil }
	for i, e := range trash {
		if due(e) {
			err = errors.Join(err, m.measure(ctx, &trash[i]))
		}
	}
	m.mu.Lock()
	maps.DeleteFunc(m.kept, func(p place, _ diskusage.Usage) bool { return !m.cfg.InUse(p.live()) })
	kept := m.keptIn(dir)
	m.mu.Unlock()
	for _, e := range kept {
		if !due(e) {
			continue
		}
		usage, _ := diskusage.Of(ctx, e.live())
		m.mu.Lock()
		if _, ok := m.kept[e.place]; ok {
			m.kept[e.place] = diskusage.Usage{Bytes: usage.Bytes, Inodes: max(usage.Inodes, 1)}
		}
		m.mu.Unlock()
	}
	return err
}
