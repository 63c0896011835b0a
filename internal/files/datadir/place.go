package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// Place is where a data directory was when a process used it. Containers outlive the process, and keep using the files
// in that place after the directory has been moved or copied.
type Place struct {
	// Path is the directory as it was configured, and Real the same without links.
	Path string `json:"path"`
	Real string `json:"real"`
	// Files identifies the directory, and the disks of the folders that containers write to, during the boot of NetNS. It
	// is "" if that is unknown.
	Files string `json:"files,omitempty"`
	NetNS NetNS  `json:"network,omitzero"`
}

// PlaceOf returns where a data directory is now.
func PlaceOf(dir string) Place {
	p := Place{Path: dir, Real: dir, NetNS: currentNetNS()}
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		p.Real = real
	}
	var top unix.Stat_t
	if unix.Stat(dir, &top) != nil {
		return p
	}
	p.Files = fmt.Sprintf("%d:%d", top.Dev, top.Ino)
	for _, name := range []string{VolumesDir, "containerd", "pods"} {
		var st unix.Stat_t
		if unix.Stat(filepath.Join(dir, name), &st) == nil && st.Dev != top.Dev {
			p.Files += fmt.Sprintf(" %s=%d", name, st.Dev)
		}
	}
	return p
}

// addressesDir finds the data directory in the configuration of the pod network.
var addressesDir = regexp.MustCompile(`"(/[^"]*)/agent/addresses"`)

// LastPlace returns where the directory was when it was last used. It returns false if that is unknown, or was in
// another network namespace, which is as good as another box.
func (m *Marker) LastPlace(dir string) (Place, bool) {
	p := m.Place
	if p.Path == "" { // marked by a version that did not record it
		text, _ := os.ReadFile(filepath.Join(dir, "cni/net.d/10-skiff.conflist"))
		if found := addressesDir.FindSubmatch(text); found != nil {
			p = Place{Path: string(found[1]), Real: string(found[1]), NetNS: m.NetNS}
		}
	}
	return p, p.Path != "" && (p.NetNS.IsCurrent() || p.NetNS.BeforeReboot())
}

// original returns the directory that dir is a copy of, with its marker; nil if there is none, or not any more.
func (m *Marker) original(dir string) (string, *Marker) {
	p, ok := m.LastPlace(dir)
	here, errHere := os.Stat(dir)
	there, errThere := os.Stat(p.Real)
	if !ok || errHere != nil || errThere != nil || os.SameFile(here, there) {
		return "", nil
	}
	other, err := ReadMarker(p.Real)
	if err != nil || other == nil || other.Node != m.Node || other.Authority != m.Authority {
		return "", nil
	}
	return p.Real, other
}

func movedFile(dir string) string { return filepath.Join(dir, "moved-to") }

// movedTo returns where a directory was moved to, "" if it is not an old copy.
func movedTo(dir string) string {
	to, _ := os.ReadFile(movedFile(dir))
	if _, err := os.Stat(markerFile(dir)); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return strings.TrimSpace(string(to))
}

// CopyOf returns the directory that is in use in place of dir, "" unless dir is a copy.
func (m *Marker) CopyOf(dir string) string {
	if to := movedTo(dir); to != "" {
		return to
	}
	original, _ := m.original(dir)
	return original
}

func checkMovedAway(dir string) error {
	if to := movedTo(dir); to != "" {
		return fmt.Errorf("%s is an old copy of %s: use --data-dir %[2]s or, to go back to the data as it was before the move, remove %s", dir, to, movedFile(dir))
	}
	return nil
}

// Settle records where the directory is. If it has been used before, leave first ends what still runs from its last
// place. A copy that remains there is marked, so that it is not started, or uninstalled, by mistake.
func (d *Dir) Settle(leave func(last, now Place) error) error {
	now := PlaceOf(d.path)
	original, old := d.marker.original(d.path)
	if old != nil {
		if owner, _ := OwnerOf(original); owner != nil {
			return fmt.Errorf("%s is a copy of %s, which is in use by %s: run `skiff killall --data-dir %[2]s`, and copy it again", d.path, original, owner)
		}
	}
	if last, ok := d.marker.LastPlace(d.path); ok && last != now {
		if err := leave(last, now); err != nil {
			return err
		}
	}
	if old != nil {
		old.Place = now // going back is a move as well
		if b, err := old.encode(); err == nil && atomicfile.WriteSync(movedFile(original), []byte(d.path+"\n"), 0o600) == nil {
			_ = atomicfile.WriteSync(markerFile(original), b, 0o600) // a worn SD card is read-only, and then cannot be used either
		}
	}
	return d.Update(func(m *Marker) { m.Place = now })
}
