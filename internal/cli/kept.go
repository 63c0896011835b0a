package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/move"
	"skiff/internal/protocol/volumeapi"
	"skiff/runtime/instance"
	"skiff/server/backup"
)

// kept is the data in a data directory that outlives its cluster.
type kept struct {
	dir     string
	volumes []volumeapi.Volume
	// volumesErr says why there may be more volumes.
	volumesErr error
	// backups are the regular backups in the directory, the newest last.
	backups []backup.ArchiveInfo
	// saved has the relative paths of those, and of what else datadir.Saved finds.
	saved []string
}

func findKept(ctx context.Context, dir string) kept {
	k := kept{dir: dir, saved: datadir.Saved(dir)}
	k.volumes, k.volumesErr = localvolume.Stored(dir)
	if place, err := backup.NewStorage(backup.DefaultDir(dir), backup.S3{}); err == nil {
		k.backups, _ = backup.List(ctx, place) // those that cannot be listed are not deleted either
	}
	return k
}

func (k kept) isEmpty() bool {
	_, err := os.Stat(filepath.Join(k.dir, datadir.VolumesFile))
	return err != nil && len(k.volumes) == 0 && len(k.saved) == 0
}

// list names the data, one item per line.
func (k kept) list() (lines []string) {
	for _, v := range k.volumes {
		kind := "volume"
		if !v.Deleted.IsZero() {
			kind = "deleted volume"
		}
		line := fmt.Sprintf("%s %s/%s: %s", kind, v.Namespace, v.Claim, v.Path)
		if v.UsedBy != "" {
			line += " (not deleted here, because node " + v.UsedBy + " used it last)"
		}
		lines = append(lines, line)
	}
	for _, dir := range localvolume.StoredCopies(k.dir) {
		lines = append(lines, "standby or snapshots of a volume: "+dir)
	}
	if k.volumesErr != nil {
		lines = append(lines, fmt.Sprintf("volumes that cannot be listed: %v", k.volumesErr))
	}
	if n := len(k.backups); n == 1 {
		lines = append(lines, "backup: "+k.newestBackup())
	} else if n > 1 {
		lines = append(lines, fmt.Sprintf("%d backups, the newest: %s", n, k.newestBackup()))
	}
	for _, name := range k.saved {
		switch folder, _, _ := strings.Cut(name, "/"); folder {
		case datadir.BackupsDir:
			if kind := filepath.Base(filepath.Dir(name)); kind != folder {
				lines = append(lines, "backups of "+kind+", perhaps of another node: "+k.dir+"/"+name)
			}
		case datadir.PassphrasesDir:
			lines = append(lines, "passphrase of the backups, which contain the cluster's keys: "+k.dir+"/"+name)
		default:
			lines = append(lines, "state from before a restore or a rejoin: "+k.dir+"/"+name)
		}
	}
	return lines
}

func (k kept) newestBackup() string {
	return backup.DefaultDir(k.dir) + "/" + k.backups[len(k.backups)-1].Name
}

// dataDirArgument returns what a command needs to use the directory when there is no configuration file.
func dataDirArgument(dir string) string {
	if dir == instance.DefaultDataDir {
		return ""
	}
	return " --data-dir " + dir
}

// offerKept returns what a new installation can do with the data of an earlier one, a sentence for each choice. It returns
// nothing if there is no such data, or if the directory is in use already, also by a move from k3s.
func offerKept(ctx context.Context, dir string) (offers []string) {
	if m, err := datadir.ReadMarker(dir); err != nil || m != nil && m.ServedBy() != "" || move.Exists(move.Dir) {
		return nil
	}
	k := findKept(ctx, dir)
	if slices.ContainsFunc(k.volumes, func(v volumeapi.Volume) bool { return v.Deleted.IsZero() }) {
		offers = append(offers, "This box has volumes from an earlier installation. To take them over, run on a server: skiff volume undelete --all-orphaned")
	} else if len(k.volumes) > 0 {
		offers = append(offers, "This box has deleted volumes from an earlier installation. To see them, run on a server: skiff volume list --deleted")
	}
	if len(k.backups) > 0 {
		offers = append(offers, "This box has a backup from an earlier installation. To go back to that cluster: skiff backup restore"+dataDirArgument(dir)+" "+k.newestBackup())
	}
	return offers
}

func printOffers(w io.Writer, offers []string) {
	if len(offers) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(offers, "\n"))
	}
}
