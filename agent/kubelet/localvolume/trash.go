package localvolume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/protocol/volumeapi"
)

// Delete moves a volume to the trash, unless a pod uses it. It succeeds if the volume does not exist.
func (m *Manager) Delete(ctx context.Context, d volumeapi.Deletion) error {
	err := m.change(d.Path, func(p place) error {
		if !exists(p.live()) {
			return nil
		}
		if err := m.checkDeletable(p, d.OnlyEmpty); err != nil {
			return err
		}
		delete(m.sizes, p.name)
		delete(m.kept, p)
		m.held.Delete(p.name)
		if empty, _ := isEmpty(p.live()); d.SkipTrash || d.OnlyEmpty || m.cfg.KeepDeleted < 0 || empty && p.folder() != "" {
			m.cfg.Log.Info("erasing a volume that skips the trash", "path", p.live())
			return p.condemn(p.live())
		}
		m.tryRemember(p, d.Record)
		if exists(p.trashed()) {
			return fmt.Errorf("the trash has another copy of the volume: move %s elsewhere, or purge it", p.trashed())
		}
		m.cfg.Log.Info("moving a volume to the trash", "path", p.trashed())
		if err := atomicfile.Remove(p.stampFile()); err != nil { // of a volume that somebody has taken out by hand
			return err
		}
		return move(p.live(), p.trashed())
	})
	if err != nil && !errors.Is(err, errNoVolume) {
		return err
	}
	m.awaitSweep(ctx)
	return nil
}

func (m *Manager) checkDeletable(p place, onlyEmpty bool) error {
	if m.cfg.InUse(p.live()) {
		m.keep(p)
		return volumeapi.Errorf(volumeapi.StatusBusy, "a pod on the node still uses the volume")
	}
	for _, c := range m.clones {
		if c.source == p.live() {
			return volumeapi.Errorf(volumeapi.StatusBusy, "the volume is being copied")
		}
	}
	if !onlyEmpty {
		return nil
	}
	if empty, err := isEmpty(p.live()); !empty {
		return cmp.Or(err, volumeapi.Errorf(volumeapi.StatusNotEmpty, "volume %s is not empty", p.live()))
	}
	return nil
}

func isEmpty(path string) (bool, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return false, err
	}
	return true, nil
}

// Undelete takes a volume out of the trash, if it is there, and returns its objects.
func (m *Manager) Undelete(_ context.Context, u volumeapi.Undeletion) (r volumeapi.Restored, err error) {
	err = m.change(u.Path, func(p place) error {
		r.Path, r.Record = p.live(), p.record().Record
		if u.DryRun {
			return nil
		}
		return m.takeOutOfTrash(p)
	})
	return r, err
}

// takeOutOfTrash does nothing if the volume is not in the trash. The caller holds m.mu.
func (m *Manager) takeOutOfTrash(p place) error {
	if exists(p.live()) {
		return nil
	}
	m.forgetStamp(p)
	m.cfg.Log.Info("taking a volume out of the trash", "path", p.live())
	return errors.Join(move(p.trashed(), p.live()), atomicfile.Remove(p.stampFile()))
}

// forgetStamp is called for a volume that leaves the trash. The caller holds m.mu.
func (m *Manager) forgetStamp(p place) {
	delete(m.unstamped, p)
	delete(m.postponed, p)
}

// Postpone lets the time of a volume in the trash begin again, and exempts it from Options.MinFree. It succeeds if the
// volume is not there.
func (m *Manager) Postpone(_ context.Context, t volumeapi.Target) error {
	err := m.change(t.Path, func(p place) error {
		if !exists(p.trashed()) {
			return nil
		}
		e, clock := p.entry(), m.clock(p.dir)
		m.postponed[p] = clock
		if !e.stamped || e.Postponed && clock-e.Clock < min(clockPeriod, m.keepDeleted()/2) { // the leader asks every minute
			return nil
		}
		e.Clock, e.Postponed = clock, true
		return e.save()
	})
	if errors.Is(err, errNoVolume) {
		return nil
	}
	return err
}

// Purge erases a volume that is in the trash. It succeeds if the volume does not exist. A large one may take
// longer to disappear from the disk.
func (m *Manager) Purge(ctx context.Context, t volumeapi.Target) error {
	err := m.change(t.Path, func(p place) error {
		if !exists(p.trashed()) {
			return volumeapi.Errorf(volumeapi.StatusBusy, "%s is not in the trash", p.live())
		}
		m.cfg.Log.Info("purging a volume from the trash", "path", p.trashed())
		clear(m.refusals)
		m.forgetStamp(p)
		return p.condemn(p.trashed())
	})
	if err != nil && !errors.Is(err, errNoVolume) {
		return err
	}
	m.awaitSweep(ctx)
	return nil
}

// change calls a function for the volume at path, with m.mu held.
func (m *Manager) change(path string, do func(place) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, err := m.find(path)
	if err != nil {
		return err
	}
	return do(p)
}
