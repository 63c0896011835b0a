package fsm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	berrors "go.etcd.io/bbolt/errors"
)

// The files of a state.
const (
	stateFile = "state.db"
	markFile  = "mark.json"
)

func (f *FSM) statePath() string { return filepath.Join(f.cfg.Dir, stateFile) }

func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// openMark reads the mark, reports whether the state file can be trusted, and writes a mark for this boot.
func (f *FSM) openMark() (trusted bool, err error) {
	old, err := readMark(f.markPath)
	if err != nil {
		return false, fmt.Errorf("open the state: %w", err)
	}
	f.mark = mark{Format: formatVersion, Cluster: f.cfg.Cluster, Boot: f.cfg.Boot}
	if old == nil {
		f.mark.NeedsAdvance = !f.cfg.Fresh
		return false, f.writeMark()
	}
	if err := old.check(f.markPath, f.cfg.Cluster); err != nil {
		return false, err
	}
	trusted = old.trusted(f.cfg.Boot)
	f.mark.NeedsAdvance, f.mark.PowerCut = old.NeedsAdvance || !trusted, old.PowerCut
	f.powerCut.Store(old.PowerCut)
	if *old == f.mark {
		return trusted, nil
	}
	return trusted, f.writeMark()
}

func (f *FSM) writeMark() error {
	if err := f.mark.write(f.markPath); err != nil {
		return fmt.Errorf("write the mark of the state file: %w", err)
	}
	return nil
}

// NeedsAdvance reports whether a power cut may have undone volatile changes that readers have seen.
// A KindAdvance then has to move the revision past theirs.
func (f *FSM) NeedsAdvance() bool { return f.mark.NeedsAdvance }

// MarkAdvanced records that the revision was advanced, and whether changes may really have been lost.
func (f *FSM) MarkAdvanced(lost bool) error {
	if lost {
		f.powerCut.Store(time.Now().Unix() + 1) // rounded up
	}
	f.mark.NeedsAdvance, f.mark.PowerCut = false, f.powerCut.Load()
	return f.writeMark()
}

// AfterPowerCut returns the time of the last MarkAdvanced with lost changes, also of an earlier process, or the zero time.
// It is safe for concurrent use.
func (f *FSM) AfterPowerCut() time.Time {
	if at := f.powerCut.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// openState opens the state file, or creates it.
func (f *FSM) openState(trusted bool) (position, error) {
	if trusted && isTruncated(f.statePath()) {
		f.cfg.Logger.Warn("the store's state file is truncated; rebuilding it from the raft log", "file", f.statePath())
		trusted = false
	}
	if !trusted {
		if err := os.RemoveAll(f.statePath()); err != nil {
			return position{}, err
		}
	}
	back, pos, err := openBackend(f.statePath())
	if damaged(err) {
		f.cfg.Logger.Warn("the store's state file is damaged; rebuilding it from the raft log", "err", err)
		if err := os.RemoveAll(f.statePath()); err != nil {
			return position{}, err
		}
		back, pos, err = openBackend(f.statePath())
	}
	if err == nil {
		back.damaged = f.damagedPage
	}
	f.backend = back
	return pos, err
}

func damaged(err error) bool {
	return errors.Is(err, berrors.ErrInvalid) || errors.Is(err, berrors.ErrChecksum) || errors.Is(err, berrors.ErrVersionMismatch)
}

// Discard replaces the state file with an empty one, to which the whole log is then applied. It
// must not be called after raft was started.
func (f *FSM) Discard() error {
	f.flusher.stop()
	if err := f.backend.close(); err != nil {
		return fmt.Errorf("discard the state file: %w", err)
	}
	pos, err := f.openState(false)
	if err != nil {
		return err
	}
	f.reset(pos)
	return nil
}

func (f *FSM) reset(pos position) {
	f.setPosition(pos)
	f.state.Reset(f.backend, pos.revision)
	f.flusher.start(f.backend, f.cfg.Logger)
}

// replaceState replaces the state file with one that contains a snapshot. The old file stays until
// the new one is complete.
func (f *FSM) replaceState(r *reader) error {
	path := f.statePath() + ".new"
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	back, _, err := openBackend(path)
	if err != nil {
		return err
	}
	if err := r.load(back.db); err != nil {
		return errors.Join(err, back.close(), os.Remove(path))
	}
	if err := os.Rename(path, f.statePath()); err != nil {
		return errors.Join(err, back.close(), os.Remove(path))
	}
	f.flusher.stop()
	old := f.backend
	back.damaged = f.damagedPage
	f.backend = back
	f.reset(position{revision: r.revision})
	// The old file may be in use by a snapshot, which raft does not finish before this returns.
	f.closing.Go(func() {
		if err := old.close(); err != nil {
			f.cfg.Logger.Warn("cannot close the former state file", "err", err)
		}
	})
	return nil
}
