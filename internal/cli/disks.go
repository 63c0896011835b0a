package cli

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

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

// checkNotAbandoned returns an error if the installed service's configuration file leads away from its cluster to a directory
// without one. After a typo, an empty cluster would come up in place of the applications.
func checkNotAbandoned(c *cli.Context, dir string) error {
	if c.String(flagConfig) != install.ConfigFile || c.IsSet(flagDataDir) && !strings.HasPrefix(originOf(c, flagDataDir), install.ConfigFile) {
		return nil
	}
	record, _ := install.ReadRecord("/") // a damaged one must not keep the service from starting
	if here, err := datadir.ReadMarker(dir); record == nil || here != nil || err != nil {
		return nil
	}
	if there, _ := datadir.ReadMarker(record.DataDir); there == nil {
		return nil
	}
	return fmt.Errorf("%s has no cluster, and this box's is in %s: correct the setting, or stop skiff and move that directory", dir, record.DataDir)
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
