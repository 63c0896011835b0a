package cli

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
)

func write(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func mount(t *testing.T, dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

// TestRemoveAroundMounts checks that a disk in the data directory stays mounted, and only loses what Skiff has made, also
// if the directory is a symbolic link.
func TestRemoveAroundMounts(t *testing.T) {
	disk, dir := t.TempDir(), filepath.Join(t.TempDir(), "skiff")
	if err := os.Symlink(disk, dir); err != nil {
		t.Fatal(err)
	}
	mine := []string{"images/mine.tar", "store/mine", "kubelet/plugins/mine"}
	for _, name := range mine {
		mount(t, filepath.Join(dir, filepath.Dir(name)))
		write(t, filepath.Join(dir, name))
	}
	write(t, filepath.Join(dir, "store/identity.json"))
	r := remover{dir: dir, marker: &datadir.Marker{}}
	if err := r.removeDataDir(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, name := range mine {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "store/identity.json")); err == nil {
		t.Error("the store is still there")
	}
}

// TestRemoveFromDisk checks that a disk mounted at the data directory is emptied, and stays
// mounted.
func TestRemoveFromDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	mount(t, dir)
	for _, name := range []string{"version", "store/state/state.db", "lost+found/x"} {
		write(t, filepath.Join(dir, name))
	}
	r := remover{dir: dir, marker: &datadir.Marker{}}
	if err := r.removeDataDir(t.Context()); err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 1 || left[0].Name() != "lost+found" {
		t.Errorf("left: %v, %v", left, err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "lost+found")); err != nil {
		t.Fatal(err)
	}
	r.notes = nil
	if err := r.removeEmptied(); err != nil || len(r.notes) != 1 || !strings.Contains(r.notes[0], "a mount point") {
		t.Errorf("%v, notes %q", err, r.notes)
	}
}

// TestUndoStart checks that an installation that fails over a kept directory only takes back its own state.
func TestUndoStart(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	kept := []string{"volumes/shop_db_pvc-0a1b2c3d-0000-4000-8000-000000000001/rows", "backups/box_0a1b2c3d_000000000000007_20260101T000000Z.skiff", "store/mine"}
	for _, name := range kept {
		write(t, filepath.Join(dir, name))
	}
	undo, err := undoStart(dir)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "store/identity.json"))
	write(t, filepath.Join(dir, "manifests/added.yaml"))
	if err := os.WriteFile(filepath.Join(dir, "version"), []byte(`{"format":2,"place":{"boot":"another"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := undo(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(kept, "manifests/added.yaml") {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "store/identity.json")); err == nil {
		t.Error("the store is still there")
	}
}

// TestKeepKubeconfig checks that a kubeconfig with other clusters is not deleted.
func TestKeepKubeconfig(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config")
	for text, stays := range map[string]bool{"clusters: [{name: work}]": true, "{clusters: [{name: skiff}], users: [{name: admin}]}": false} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := remover{dir: "/srv/other", marker: &datadir.Marker{External: []string{path}, Kubeconfig: path}}
		err := r.removeOutside()
		if _, statErr := os.Stat(path); err != nil || (statErr == nil) != stays || len(r.notes) > 0 != stays {
			t.Errorf("%s: %v, %v, notes %q", text, err, statErr, r.notes)
		}
	}
}

// TestRulesElsewhere checks that rules are only removed where this instance has run.
func TestRulesElsewhere(t *testing.T) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		marker *datadir.Marker
		notes  int
	}{
		"a directory without a marker": {nil, 0},
		"an earlier boot":              {&datadir.Marker{NetNS: datadir.NetNS{Boot: "earlier", Network: "net:[1]"}}, 0},
		"another network namespace":    {&datadir.Marker{NetNS: datadir.NetNS{Boot: strings.TrimSpace(string(boot)), Network: "net:[1]"}}, 1},
	} {
		r := remover{dir: "/srv/other", marker: tc.marker, removeService: func([]netip.Addr) error {
			t.Errorf("%s: removed the rules that are here", name)
			return nil
		}}
		if err := r.removeRules(); err != nil || len(r.notes) != tc.notes {
			t.Errorf("%s: %v, notes %q", name, err, r.notes)
		}
	}
	var removed []netip.Addr
	dns := []netip.Addr{netip.MustParseAddr("10.43.0.10")}
	r := remover{marker: &datadir.Marker{ClusterDNS: dns}, removeService: func(a []netip.Addr) error {
		removed = a
		return nil
	}}
	if err := r.removeRules(); err != nil || !slices.Equal(removed, dns) {
		t.Errorf("here: removed %v, %v", removed, err)
	}
}
