package datadir_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
)

const uid = "0a1b2c3d-0000-4000-8000-000000000001"

// skiffs are files of a server with a pod.
var skiffs = []string{
	"bin/0123456789ab/runc", "bin/ba9876543210/runc -> /usr/sbin/no-runc", "bin/0123456789ab/.runc-123", "containerd/io.containerd.content.v1.content/blobs/a", "kubelet/plugins/a/b",
	"logs/pods/shop_db_" + uid + "/db/0.log", "pki/server-ca.key", "pki/.admin.pem.123", "pods/" + uid + "/etc-hosts", "store/identity.json",
	"store/state/state.db", "store/raft/journal.0", "releases/v1.0.0/skiff-arm.tar.gz", "encryption-key.json",
}

// put creates files, directories (with a slash at the end) and links ("name -> target").
func put(t *testing.T, dir string, entries ...string) {
	t.Helper()
	for _, entry := range entries {
		name, target, isLink := strings.Cut(entry, " -> ")
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		switch {
		case err != nil:
		case isLink:
			err = os.Symlink(target, path)
		case strings.HasSuffix(name, "/"):
			err = os.Mkdir(path, 0o700)
		default:
			err = os.WriteFile(path, []byte("content"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// wantOnly checks that dir has nothing but entries, as for put.
func wantOnly(t *testing.T, dir string, entries ...string) {
	t.Helper()
	var got []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		inside, _ := os.ReadDir(filepath.Join(dir, name))
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			got = append(got, name+" -> "+target)
		} else if !e.IsDir() {
			got = append(got, name)
		} else if len(inside) == 0 && name != "." {
			got = append(got, name+"/")
		}
		return err
	})
	if slices.Sort(got); err != nil || !slices.Equal(got, slices.Sorted(slices.Values(entries))) {
		t.Errorf("the directory has %q, want %q: %v", got, entries, err)
	}
}

func remove(t *testing.T, dir string) {
	t.Helper()
	m, err := datadir.ReadMarker(dir)
	if err == nil {
		err = datadir.Remove(dir, m, func() error { return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestRemove checks that Remove deletes all that Skiff has made, and nothing else.
func TestRemove(t *testing.T) {
	inEachFolder := []string{"photos/a", "lost+found/"}
	for folder := range strings.FieldsSeq("agent audit backups bin bin/202601011200 cni/net.d containerd images kubelet logs logs/pods manifests pki pods/holiday releases/v1.0.0 static static-pods store volumes") {
		inEachFolder = append(inEachFolder, folder+"/mine")
	}
	for name, tc := range map[string]struct{ before, after []string }{
		"nothing else":                 {},
		"files before the first start": {before: inEachFolder},
		"files after it":               {after: append(inEachFolder, "store/state/mine", "store/raft/mine")},
		"empty folders and the token":  {before: []string{"images/", "store/", "token"}},
		"a link to the user's files":   {after: []string{"photos/a", "kubelet/pods -> ../photos", "images -> photos"}},
		"a folder behind a link":       {before: []string{"disk/mine", "store -> disk"}},
		"backups and replaced state":   {after: []string{"backups/box_0a1b2c3d_007_20260101T000000Z.skiff", "backups/box_0a1b2c3d_9f8e7d6c_000001_7_20260101T000000Z.skiff", "replaced/20260101T000000Z/pki/server-ca.key"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, tc.before...)
			closed(t, open(t, dir))
			put(t, dir, slices.Concat(skiffs, tc.after)...)
			remove(t, dir)
			wantOnly(t, dir, slices.Concat(tc.before, tc.after)...)
			if tc.after == nil {
				closed(t, open(t, dir)) // a new installation
			}
			if saved := datadir.Saved(dir); strings.HasPrefix(name, "backups") != (len(saved) == len(tc.after) && saved != nil) {
				t.Errorf("saved: %q", saved)
			}
		})
	}
}

// TestRemoveWithoutProof covers a directory without a marker, and one in which an earlier version has found a folder.
func TestRemoveWithoutProof(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, skiffs...)
	remove(t, dir)
	wantOnly(t, dir, skiffs...)

	if err := os.WriteFile(filepath.Join(dir, "version"), []byte(`{"format":2,"foreign":["containerd"]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	remove(t, dir)
	wantOnly(t, dir, "containerd/io.containerd.content.v1.content/blobs/a")
}

// TestRemoveSaved checks that the user's files stay, also those that a restore has moved aside with their folder.
func TestRemoveSaved(t *testing.T) {
	const one, two = "replaced/20260101T000000Z/", "replaced/20260101T000000Z-2/"
	dir, mine := t.TempDir(), []string{"backups/phone.skiff", one + "store/mine", "replaced/parts/token"}
	put(t, dir, mine...)
	put(t, dir, "backups/box_0a1b2c3d_007_20260101T000000Z.skiff", one+"store/raft/journal.0", one+"version", two+"pki/server-ca.key", two+"from-backup/manifests/a")
	if err := datadir.RemoveSaved(dir); err != nil || len(datadir.Saved(dir)) > 0 {
		t.Errorf("%v, left: %q", err, datadir.Saved(dir))
	}
	wantOnly(t, dir, mine...)
}

// TestNamesTaken checks that a first start does not adopt what it would overwrite or delete.
func TestNamesTaken(t *testing.T) {
	for _, file := range []string{
		"store/state/photo", "store/state", "store/raft/a", "store/identity.json", "containerd/io.containerd.snapshotter.v1.overlayfs/snapshots/1/a",
		"kubelet/pods/a", "pods/" + uid + "/a", "pki/server-ca.key", "cluster.json", "audit/audit.log", "lock", "version",
	} {
		dir := t.TempDir()
		put(t, dir, file)
		if _, err := datadir.Open(dir, datadir.Server); err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("%s: %v", file, err)
		}
		wantOnly(t, dir, file)
		if text, _ := os.ReadFile(filepath.Join(dir, file)); string(text) != "content" {
			t.Errorf("%s was changed: %q", file, text)
		}
	}
}

// TestMarkerLost checks that Skiff knows its own directory without the marker.
func TestMarkerLost(t *testing.T) {
	dir := t.TempDir()
	closed(t, open(t, dir))
	put(t, dir, skiffs...)
	if err := os.Remove(filepath.Join(dir, "version")); err != nil {
		t.Fatal(err)
	}
	closed(t, open(t, dir))
}

// TestMissingDisk checks that no folder that a start needs is created anew.
func TestMissingDisk(t *testing.T) {
	for _, link := range []string{"parent", "parent/data", "parent/data/store", "parent/data/containerd", "parent/data/logs"} {
		root := t.TempDir()
		put(t, root, link+" -> nowhere")
		if _, err := datadir.Open(filepath.Join(root, "parent/data"), datadir.Server); err == nil || !strings.Contains(err.Error(), "mount its disk") {
			t.Errorf("%s: %v", link, err)
		}
		wantOnly(t, root, link+" -> nowhere")
	}
}

// TestCopy checks that only one of two copies is used, and that there is a way back.
func TestCopy(t *testing.T) {
	card, ssd := t.TempDir(), t.TempDir()
	settle := func(dir string) (from string) {
		t.Helper()
		d := open(t, dir)
		defer closed(t, d)
		err := d.Settle(func(last, _ datadir.Place) error {
			from = last.Path
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return from
	}
	if from := settle(card) + settle(card); from != "" {
		t.Errorf("moved from %s without a move", from)
	}
	if err := os.CopyFS(ssd, os.DirFS(card)); err != nil {
		t.Fatal(err)
	}
	if m, _ := datadir.ReadMarker(ssd); m.CopyOf(ssd) == "" || m.CopyOf(card) != "" {
		t.Errorf("before its first use, the copy is one of %q, and the original one of %q", m.CopyOf(ssd), m.CopyOf(card))
	}
	if from := settle(ssd); from != card {
		t.Errorf("moved from %q", from)
	}
	if _, err := datadir.Open(card, datadir.Server); err == nil || !strings.Contains(err.Error(), "is an old copy of "+ssd) {
		t.Errorf("the old copy: %v", err)
	}
	if err := os.Remove(filepath.Join(card, "moved-to")); err != nil {
		t.Fatal(err)
	}
	if from := settle(card); from != ssd {
		t.Errorf("moved back from %q", from)
	}
}
