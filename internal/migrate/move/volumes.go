package move

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/mounts"
	"skiff/internal/protocol/volumeapi"
)

// Kind says what a Move moves.
type Kind string

const (
	// Volume is a volume of local-path, which becomes one of Skiff.
	Volume Kind = "volume"
	// Other is any other data. Skiff never deletes it.
	Other Kind = "other"
	// Aside is a directory of k3s whose path Skiff needs.
	Aside Kind = "aside"
)

// Move is a rename. Except for Aside, it leaves a link at the old path, for scripts and hostPath volumes that name it.
type Move struct {
	Kind Kind `json:"kind"`
	// From and To are the same for a volume that stays where it is.
	From string `json:"from"`
	To   string `json:"to"`
	// Claim is NAMESPACE/NAME of a volume's claim.
	Claim string `json:"claim,omitempty"`
}

func (v Move) isLinked() bool {
	target, err := os.Readlink(v.From)
	return err == nil && target == v.To
}

func (m *Migration) moveOut(context.Context) error {
	for _, v := range m.Journal.Moves {
		if v.From == v.To || !exists(v.From) {
			continue
		}
		if err := makeDir(filepath.Dir(v.To), 0o700); err != nil {
			return err
		}
		if err := rename(v.From, v.To); err != nil {
			return err
		}
		if v.Kind == Aside {
			continue
		}
		if err := errors.Join(os.Symlink(v.To, v.From), atomicfile.SyncDir(filepath.Dir(v.From))); err != nil {
			return err
		}
	}
	return nil
}

// moveBack gives k3s its directories back, with what was written to them.
func (m *Migration) moveBack(context.Context) error {
	stored, err := m.Box.Volumes()
	if err != nil {
		return err
	}
	for _, v := range slices.Backward(m.Journal.Moves) {
		at := v.To
		if i := slices.IndexFunc(stored, func(s volumeapi.Volume) bool { return filepath.Base(s.Path) == filepath.Base(v.To) }); i >= 0 && v.Kind == Volume && !exists(at) {
			if at = stored[i].Path; !stored[i].Deleted.IsZero() {
				m.Show.Note("the volume of PVC " + v.Claim + " comes back from the trash, because k3s still has that PVC")
			}
		}
		if err := m.bringBack(v, at); err != nil {
			return err
		}
	}
	left, err := m.Box.Volumes()
	for _, v := range left {
		m.Show.Note(fmt.Sprintf("k3s does not know the volume of PVC %s/%s; its files stay in %s", v.Namespace, v.Claim, v.Path))
	}
	return err
}

// bringBack undoes a move whose directory is now at another path, if anywhere.
func (m *Migration) bringBack(v Move, at string) error {
	if err := errors.Join(mounts.CheckPresent(filepath.Dir(at)), mounts.CheckPresent(filepath.Dir(v.From))); err != nil {
		return err
	}
	if v.isLinked() && !exists(filepath.Dir(at)) {
		return fmt.Errorf("%s is missing: mount its disk or, if it is gone for good, create that directory", filepath.Dir(at))
	}
	if v.Kind == Volume {
		// Otherwise, `skiff uninstall --delete-data` would delete a volume of k3s.
		if err := m.Box.Forget(at); err != nil {
			return err
		}
	}
	if v.isLinked() {
		if err := os.Remove(v.From); err != nil {
			return err
		}
	}
	switch {
	case !exists(at) && !exists(v.From) && v.Kind == Volume:
		m.Show.Note("the volume of PVC " + v.Claim + " was purged, or moved to another node; k3s expects its files in " + v.From)
		return nil
	case !exists(at), at == v.From:
		return nil
	}
	if exists(v.From) && unix.Rmdir(v.From) != nil {
		if v.Kind == Aside { // k3s can do without
			m.Show.Note(at + " stays, because " + v.From + " has new files")
			return nil
		}
		return fmt.Errorf("both %s and %s have files: put those that k3s is to get into the first, and move the second elsewhere", v.From, at)
	}
	if err := makeDir(filepath.Dir(v.From), 0o700); err != nil {
		return err
	}
	if err := rename(at, v.From); err != nil {
		return err
	}
	for dir := filepath.Dir(at); v.Kind == Other && unix.Rmdir(dir) == nil && filepath.Base(dir) != othersDir; {
		dir = filepath.Dir(dir)
	}
	return nil
}
