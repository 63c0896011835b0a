package backup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
)

// TestRestoredConfigIsRecorded checks that what a restore creates outside of the data directory is removed
// with that, and that a file of the user is not.
func TestRestoredConfigIsRecorded(t *testing.T) {
	root := t.TempDir()
	d, err := datadir.Open(filepath.Join(root, "data"), datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	users := filepath.Join(root, "users.yaml")
	if err := os.WriteFile(users, []byte("a: 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{users: false, filepath.Join(root, "etc/skiff/config.yaml"): true} {
		if written, err := RestoreConfig(d, path, []byte("b: 2")); err != nil || written != want {
			t.Errorf("%s: written %v, %v", path, written, err)
		}
	}
	if err := datadir.RemoveExternal(d.Marker().External); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(root, "etc")); !os.IsNotExist(err) {
		t.Errorf("the restored file was left: %v", err)
	}
	if text, err := os.ReadFile(users); err != nil || string(text) != "a: 1" {
		t.Errorf("the user's file: %q, %v", text, err)
	}
}

// TestRestoreUserFiles checks that a restore only fills what is empty, and keeps the backup's other files.
func TestRestoreUserFiles(t *testing.T) {
	files := map[string][]byte{
		"manifests/edited.yaml": []byte("old"), "manifests/removed.yaml": []byte("old"), "manifests/same.yaml": []byte("new"),
		"static-pods/a.yaml": []byte("old"), "static-pods/b.yaml": []byte("old"), "registries.yaml": []byte("old"),
		"token": []byte("old"), "pki/ca.key": []byte("old"), ConfigName: []byte("old"),
	}
	for own, want := range map[bool]string{
		true:  "manifests/edited.yaml manifests/removed.yaml registries.yaml",
		false: "manifests/edited.yaml manifests/removed.yaml registries.yaml static-pods/a.yaml static-pods/b.yaml",
	} {
		dir, aside := t.TempDir(), t.TempDir()
		err := errors.Join(
			writeFile(filepath.Join(dir, "manifests/edited.yaml"), []byte("new")), writeFile(filepath.Join(dir, "manifests/same.yaml"), []byte("new")),
			os.Mkdir(filepath.Join(dir, "static-pods"), 0o700), os.Symlink("/not/mounted", filepath.Join(dir, "registries.yaml")))
		if err != nil {
			t.Fatal(err)
		}
		left, err := RestoreUserFiles(dir, aside, files, own)
		if got := strings.Join(left, " "); err != nil || got != want {
			t.Errorf("own %v: left out %q, %v", own, got, err)
		}
		read := func(dir, name string) string {
			text, _ := os.ReadFile(filepath.Join(dir, name))
			return string(text)
		}
		if read(dir, "manifests/edited.yaml") != "new" || read(aside, "manifests/edited.yaml") != "old" || (read(dir, "static-pods/b.yaml") == "old") != own {
			t.Errorf("own %v: the files are in the wrong places", own)
		}
	}
}
