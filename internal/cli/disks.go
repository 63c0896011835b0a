package cli

import (
	"log/slog"
	"path/filepath"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/mounts"
)

// usedPaths returns the directories that a server or an agent writes to, any of which may be on a disk of its own. m may
// be nil.
func usedPaths(dir string, m *datadir.Marker) []string {
	paths := datadir.Folders(dir)
	if m == nil {
		return paths
	}
	for _, path := range []string{m.BackupTo, filepath.Dir(m.AuditLog)} {
		if filepath.IsAbs(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// rememberDisks makes later starts notice if a disk is missing that was mounted by hand.
func rememberDisks(dir string) {
	m, err := datadir.ReadMarker(dir)
	if err == nil && m != nil {
		err = mounts.Remember(usedPaths(dir, m)...)
	}
	if err != nil {
		slog.Warn("skiff will not notice if a disk that is not in /etc/fstab is missing", "err", err)
	}
}

// followMove updates the record of the installed service if its data directory has been moved to dir.
func followMove(dir string) {
	m, _ := datadir.ReadMarker(dir) // the start reports errors
	if m == nil {
		return
	}
	if last, ok := m.LastPlace(dir); ok {
		if err := install.FollowMove("/", last.Path, dir); err != nil {
			slog.Warn("cannot record the new location of the data directory; run `skiff install` again", "err", err)
		}
	}
}
