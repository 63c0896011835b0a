package localvolume

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/diskusage"
	"skiff/internal/protocol/volumeapi"
)

// clockFile, in the trash, has the reading of its clock in nanoseconds. This clock only advances while Skiff
// runs, so that a box whose time jumps from 1970, or to next year, does not empty the trash.
const clockFile = ".clock"

// clockPeriod is how often the clock is written, and so how much of its time a power cut can lose.
const clockPeriod = time.Hour

// stamp is the content of a volume's stampFile.
type stamp struct {
	volumeapi.Volume
	// Clock is the reading of the trash's clock when the volume came, or its expiry was postponed.
	Clock time.Duration `json:"clock"`
	// Postponed is set once the cluster has asked to keep the volume. It is then never erased early.
	Postponed bool `json:"postponed,omitempty"`
	// Inodes is the number of its files, 0 until they have been counted.
	Inodes int64 `json:"inodes,omitempty"`
}

// entry is a volume in the trash.
type entry struct {
	place
	stamp
	// stamped is false if the stamp is only a guess: the volume has just come, or the file was lost.
	stamped bool
}

// trash returns the volumes in the trash, the oldest first.
func (d directory) trash() ([]entry, error) {
	places, err := d.list(trashDir, "")
	list := make([]entry, len(places))
	for i, p := range places {
		list[i] = p.entry()
	}
	slices.SortStableFunc(list, oldestFirst)
	return list, err
}

func oldestFirst(a, b entry) int { return a.Deleted.Compare(b.Deleted) }

func (p place) entry() entry {
	e := entry{place: p}
	if e.stamped = atomicfile.ReadJSON(p.stampFile(), &e.stamp) == nil && !e.Deleted.IsZero(); !e.stamped {
		var st unix.Stat_t
		_ = unix.Lstat(p.trashed(), &st) // only for display
		e.stamp = stamp{Volume: p.describe()}
		e.Deleted = time.Unix(st.Ctim.Unix())
	}
	e.Path = p.trashed()
	return e
}

func (e *entry) save() error {
	return atomicfile.WriteJSON(e.stampFile(), e.stamp)
}

// setUsage counts the record as well, which a tenant can make large.
func (e *entry) setUsage(u diskusage.Usage) {
	e.Bytes, e.Inodes = u.Bytes, max(u.Inodes, 1)
	if info, err := os.Stat(e.recordFile()); err == nil {
		e.Bytes += info.Size()
	}
}

// left returns for how much longer the volume stays, at a reading of the trash's clock. The time of day has
// to agree, because the trash's clock runs too fast in a directory that several nodes share.
func (e *entry) left(keep, clock time.Duration) time.Duration {
	if !e.stamped {
		return keep
	}
	age := clock - e.Clock
	if since := time.Since(e.Deleted); since >= 0 {
		age = min(age, since)
	}
	return keep - age
}

// clock returns the reading of a trash's clock. The caller holds m.mu.
func (m *Manager) clock(d directory) (reading time.Duration) {
	if atomicfile.ReadJSON(d.join(trashDir, clockFile), &reading) != nil {
		reading = 0 // which keeps the volumes for longer
	}
	if ticked, ok := m.ticked[d]; ok {
		reading += time.Since(ticked)
	}
	return reading
}

// tick writes the reading of a trash's clock, which runs from now on. The caller holds m.mu.
func (m *Manager) tick(d directory) error {
	if err := atomicfile.WriteJSON(d.join(trashDir, clockFile), m.clock(d)); err != nil {
		return err
	}
	m.ticked[d] = time.Now()
	return nil
}
