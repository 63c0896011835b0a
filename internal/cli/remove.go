package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"skiff/agent/kubelet/localvolume"
	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/host/distribution"
	"skiff/internal/host/mounts"
	"skiff/internal/host/wellknown"
	"skiff/internal/pki"
	"skiff/runtime/cni/confdir"
	"skiff/runtime/containerd"
	"skiff/runtime/external"
	"skiff/runtime/instance"
	"skiff/server/backup"
)

// mustBeOurs returns the marker of a data directory, nil if it has none. That is an error unless the directory is missing
// or empty, or Skiff knows it otherwise, so that a mistyped --data-dir is noticed.
func mustBeOurs(dir string, known bool) (*datadir.Marker, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("uninstall: %w", err)
	}
	marker, err := datadir.ReadMarker(dir)
	if err != nil {
		return nil, fmt.Errorf("uninstall: %w", err)
	}
	if marker != nil {
		if original := marker.CopyOf(dir); original != "" {
			return nil, usagef("uninstall: %[1]s is only a copy of %[2]s, whose node would leave its cluster: pass --data-dir %[2]s, or delete the copy by hand; nothing was removed", dir, original)
		}
		return marker, nil
	}
	if !known && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lock" && e.Name() != "version" }) {
		return nil, usagef("uninstall: %s is not a skiff data directory: it has no file `version`; nothing was removed", dir)
	}
	return nil, nil // the first start may have failed early
}

// remover removes everything that was created for a data directory.
type remover struct {
	dir string
	// marker is nil if the directory is empty or missing. Then only leftovers elsewhere are
	// removed.
	marker *datadir.Marker
	// what describes the data directory to the user.
	what string
	// kubeconfig is the administrator's kubeconfig, used without a marker.
	kubeconfig string
	// removeService removes the rules and addresses for services from this process's
	// network namespace.
	removeService func(clusterDNS []netip.Addr) error
	// deleteData also deletes the volumes, the trash and the backups.
	deleteData bool
	// unused is set if no cluster has been ready here, so that nobody has saved a backup.
	unused bool
	// keepDir keeps the directory itself, and keepState all that is in it.
	keepDir, keepState bool
	// notes tell the user what was not removed, and what is left to do.
	notes []string
}

// run continues after errors, so that a second run has less to do. It keeps the data directory
// while containers may use it.
func (r *remover) run(ctx context.Context) error {
	c := containerd.PurgeFor(r.dir)
	c.Shared, c.Keep = distribution.Exists(), []string{c.Root}
	if r.marker == nil {
		c.Root, c.Volumes = "", nil // folders with these names would be somebody else's
	}
	if !r.deleteData && len(findKept(ctx, r.dir).volumes) > 0 {
		containerd.Terminate(ctx, c) // their data stays
	}
	stopped := node.StopIngress(instance.Of(r.dir)) // Purge removes its files
	purged := containerd.Purge(ctx, c)
	errs := []error{stopped, purged, wellknown.Unmount(r.dir), r.removeRules()}
	if r.marker != nil {
		errs = append(errs, confdir.Dirs{Own: containerd.CNIConfDir(r.dir)}.Unpublish(), external.Remove(r.dir))
	}
	if purged == nil {
		errs = append(errs, node.RemoveCgroup(instance.Of(r.dir)))
	}
	if purged == nil && !r.keepState {
		errs = append(errs, r.removeDataDir(ctx))
	}
	if errors.Join(errs...) == nil {
		errs = append(errs, r.removeOutside())
	}
	return errors.Join(errs...)
}

// removeRules removes the addresses, routes and rules for services. Their names do not identify the
// instance, so it only removes them in the network namespace where the instance ran.
func (r *remover) removeRules() error {
	switch m := r.marker; {
	case m == nil && r.dir != instance.DefaultDataDir:
		return nil // they may be another instance's
	case m == nil:
		return r.removeService(nil)
	case m.NetNS.BeforeReboot():
		return nil // the reboot removed them
	case !m.NetNS.IsCurrent():
		r.notes = append(r.notes, "its service rules may still exist in another network namespace, "+m.NetNS.Network)
		return nil
	default:
		return r.removeService(m.ClusterDNS)
	}
}

// removeDataDir deletes what Skiff has made in the data directory, and the directory if that was all.
func (r *remover) removeDataDir(ctx context.Context) error {
	if _, err := os.Stat(r.dir); errors.Is(err, fs.ErrNotExist) || mounts.CheckPresent(r.dir) != nil {
		return nil
	}
	paths := usedPaths(r.dir, r.marker)
	var keep []string
	if at := r.otherBackups(); at != "" {
		keep = []string{datadir.PassphrasesDir}
		r.notes = append(r.notes, "the backups in "+at+" stay")
	}
	if r.deleteData {
		had := findKept(ctx, r.dir).list()
		if err := localvolume.EraseAll(r.dir); err != nil {
			return err
		}
		if err := datadir.RemoveSaved(r.dir, keep...); err != nil {
			return err
		}
		left := findKept(ctx, r.dir).list()
		if had = slices.DeleteFunc(had, func(line string) bool { return slices.Contains(left, line) }); len(had) > 0 {
			r.notes = append(r.notes, "deleted for good:\n  "+strings.Join(had, "\n  "))
		}
	}
	if err := datadir.Remove(r.dir, r.marker, func() error { return r.keepPassphrase(ctx) }); err != nil {
		return err
	}
	if !findKept(ctx, r.dir).isEmpty() {
		return nil // the next installation has to notice a missing disk as well
	}
	if err := mounts.Forget(paths...); err != nil {
		return err
	}
	return r.removeEmptied()
}

// otherBackups returns where the server has regular backups that cannot be deleted with its data, "" if it has none.
func (r *remover) otherBackups() string {
	if r.marker != nil && r.marker.BackupTo != "" && !r.marker.Witness {
		return r.marker.BackupTo
	}
	if dir := backup.DefaultDir(r.dir); mounts.CheckPresent(dir) != nil {
		return dir
	}
	return ""
}

// keepPassphrase keeps the passphrase of a server's backups, unless none can exist any more. Those of `skiff backup save`
// may be anywhere.
func (r *remover) keepPassphrase(ctx context.Context) error {
	m := r.marker
	none := r.deleteData || r.unused && len(findKept(ctx, r.dir).backups) == 0
	if m.ServedBy() != datadir.Server || m.Witness || none && r.otherBackups() == "" {
		return nil
	}
	if m.BackupPassphraseFile != "" {
		r.notes = append(r.notes, "to restore a backup, you need --backup-passphrase-file "+m.BackupPassphraseFile)
	}
	if err := backup.KeepPassphrase(r.dir); err != nil {
		return fmt.Errorf("cannot keep the passphrase of the backups, so the cluster's keys stay: %w", err)
	}
	return nil
}

// removeEmptied removes the data directory itself, unless it has other files, or is a link or a
// mount point.
func (r *remover) removeEmptied() error {
	left, err := os.ReadDir(r.dir)
	if err != nil || r.keepDir || len(left) > 0 {
		return err
	}
	if _, err := os.Readlink(r.dir); err == nil {
		r.notes = append(r.notes, r.dir+" was not removed, because it is a symbolic link")
		return nil
	}
	if mounted, err := mountinfo.Mounted(r.dir); err != nil || mounted {
		r.notes = append(r.notes, r.dir+" was not removed, because it is a mount point")
		return err
	}
	return os.Remove(r.dir)
}

// removeOutside removes what was created outside of the data directory. With the last instance, it
// also removes the parent of the instances' directories in /run.
func (r *remover) removeOutside() error {
	made := []string{filepath.Dir(instance.Of(r.dir).RunDir())}
	kubeconfig := r.kubeconfig
	if r.marker != nil {
		made, kubeconfig = append(made, r.marker.External...), r.marker.Kubeconfig
	} else if r.kubeconfig != "" && r.dir == instance.DefaultDataDir {
		made = append(made, r.kubeconfig)
	}
	if i := slices.Index(made, kubeconfig); i >= 0 {
		users, err := pki.HasOthers(kubeconfig)
		if err != nil {
			return err
		}
		if users {
			made = slices.Delete(made, i, i+1)
			r.notes = append(r.notes, kubeconfig+" stays, because it has other clusters")
		}
	}
	return datadir.RemoveExternal(made)
}

func (r *remover) report(ctx context.Context, w io.Writer) {
	kept := findKept(ctx, r.dir).list()
	switch {
	case r.marker == nil:
		fmt.Fprintf(w, "%s had no server or agent; removed leftovers elsewhere\n", r.dir)
	case len(kept) > 0:
		fmt.Fprintf(w, "removed skiff from %s, and everything that ran from it\n", r.what)
	default:
		fmt.Fprintf(w, "removed %s and everything that ran from it\n", r.what)
	}
	if r.marker != nil && r.marker.RuntimeEndpoint != "" {
		r.notes = append(r.notes, "the containers are in another runtime, stop them there: "+r.marker.RuntimeEndpoint)
	}
	if others := datadir.Others(r.dir); len(others) > 0 {
		r.notes = append(r.notes, fmt.Sprintf("%s still contains files that skiff did not create: %s", r.dir, strings.Join(others, ", ")))
	}
	for _, note := range r.notes {
		fmt.Fprintln(w, note)
	}
	if len(kept) > 0 {
		fmt.Fprintf(w, "kept, for a new installation to take over:\n  %s\n", strings.Join(kept, "\n  "))
		first := ""
		if self, err := os.Executable(); err == nil {
			if _, err := os.Stat(self); err != nil {
				first = ", download or install skiff again, and run"
			}
		}
		fmt.Fprintf(w, "to delete that for good%s: skiff uninstall --delete-data%s\n", first, dataDirArgument(r.dir))
	}
}
