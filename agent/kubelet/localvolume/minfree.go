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

// makeRoom erases volumes in the trash while the disk has less free space than Options.MinFree asks for. They have been
// measured, unless ctx has ended.
func (m *Manager) makeRoom(ctx context.Context, d fileSystem, list []entry) error {
	if m.cfg.MinFree == nil || time.Now().Before(m.settled) {
		return nil
	}
	list = slices.DeleteFunc(list, func(e entry) bool { return e.Postponed })
	slices.SortStableFunc(list, oldestFirst)
	for len(list) > 0 && ctx.Err() == nil {
		// Space that is about to be free is not worth another volume.
		if err := m.eraseCondemned(d); err != nil {
			return err
		}
		missing, err := m.missing(list[0].dir, d)
		if err != nil || missing <= 0 {
			return err
		}
		i := oldestNeeded(list, missing)
		e := list[i]
		list = slices.Delete(list, i, i+1)
		if missing, err := m.missing(e.dir, d); err != nil || missing <= 0 { // only its own directory can answer for it
			return err
		}
		err = m.ifTrashed(e, func() error {
			if _, asked := m.postponed[e.place]; asked {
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

// oldestNeeded returns the index of the volume to erase next, in a list with the oldest first. A volume only has to go if
// all older ones together are not enough. What it brings then spares older ones, so that a large deletion does not take
// everybody's small volumes with it.
func oldestNeeded(list []entry, missing int64) (oldest int) {
	var older int64
	for _, e := range list {
		older += e.Bytes
	}
	for i, e := range slices.Backward(list) {
		if older -= e.Bytes; older < missing {
			oldest, missing = i, missing-e.Bytes
		}
	}
	return oldest
}

// missing returns how many bytes a directory of d lacks for Options.MinFree, 0 or less if it has enough.
func (m *Manager) missing(own directory, d fileSystem) (int64, error) {
	s, err := m.spaceSoon(own, d)
	return m.cfg.MinFree(s.size) - s.free, err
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
