package localvolume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"skiff/internal/files/diskusage"
)

// forecast is what one erasure is yet to bring. It holds until its deadline, which no later erasure moves.
type forecast struct {
	// unfreed is the bytes that were not free when the erasure ended, and free the disk's free space once they are.
	unfreed, free int64
	deadline      time.Time
}

func (f forecast) isOver() bool { return !time.Now().Before(f.deadline) }

// settleTime returns when the blocks are back of any volume that was erased before now. Forecasts do not survive a restart,
// but erasing a volume changes its directory.
func settleTime(dirs []directory) time.Time {
	var wait time.Duration
	for _, dir := range dirs {
		if info, err := os.Stat(string(dir)); err == nil {
			wait = max(wait, diskusage.FreeTimeout-max(time.Since(info.ModTime()), 0))
		}
	}
	return time.Now().Add(wait)
}

// makeRoom erases the oldest volumes in the trash while the disk has less free space than Options.MinFree asks for.
func (m *Manager) makeRoom(ctx context.Context, d fileSystem, list []entry) error {
	if m.cfg.MinFree == nil || time.Now().Before(m.settled) {
		return nil
	}
	slices.SortStableFunc(list, oldestFirst)
	for _, e := range list {
		// Space that is about to be free is not worth another volume.
		if err := m.eraseCondemned(d); err != nil {
			return err
		}
		if s, err := m.spaceSoon(e.dir, d); err != nil || s.free >= m.cfg.MinFree(s.size) {
			return err
		}
		err := m.ifTrashed(e, func() error {
			if _, asked := m.postponed[e.place]; asked || e.Postponed {
				return nil
			}
			m.cfg.Warn("TrashPurged", fmt.Sprintf("The deleted volume of PVC %s/%s was erased early, because the disk with %s has less free space than volume-trash-min-free", e.Namespace, e.Claim, e.dir))
			m.forgetStamp(e.place)
			return e.condemn(e.Path)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eraseCondemned erases the volumes that are condemned. If Options.MinFree is set, it notes how much space that will bring.
func (m *Manager) eraseCondemned(d fileSystem) (err error) {
	for _, dir := range d {
		places, _ := dir.list("", removedPrefix) // eraseAll reports errors
		if m.cfg.MinFree == nil || len(places) == 0 {
			err = errors.Join(err, dir.eraseAll(removedPrefix, nil))
			continue
		}
		var erased int64
		soon, _ := m.spaceSoon(dir, d) // so does makeRoom
		before, _ := m.readSpace(dir)
		err = errors.Join(err, dir.eraseAll(removedPrefix, &erased))
		after, _ := m.readSpace(dir)
		back := min(max(after.free-before.free, 0), erased)
		f := forecast{unfreed: erased - back, free: soon.free + erased, deadline: time.Now().Add(diskusage.FreeTimeout)}
		m.forecasts[dir] = append(slices.DeleteFunc(m.forecasts[dir], forecast.isOver), f)
	}
	return err
}

// spaceSoon returns the space in one directory of d, and counts that of the volumes that were just erased from d as free.
// No other directory can answer for it: its disk may have been unmounted since d was put together.
func (m *Manager) spaceSoon(own directory, d fileSystem) (space, error) {
	s, err := m.readSpace(own)
	var unfreed, expected int64
	for _, dir := range d {
		for _, f := range m.forecasts[dir] {
			if !f.isOver() {
				unfreed, expected = unfreed+f.unfreed, max(expected, f.free)
			}
		}
	}
	// Either alone is too high: expected misses what was written since, and unfreed what has come back since.
	s.free = max(s.free, min(expected, s.free+unfreed))
	return s, err
}
