package backup

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

// TestLinks checks that backups have what links lead to, and that broken links and loops do not stop them.
func TestLinks(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{"git/app.yaml": {Data: []byte("app")}, "manifests/z.yaml": {}, "registries/z": {}})
	for name, target := range map[string]string{
		"manifests/app.yaml": "../git/app.yaml", "manifests/broken.yaml": "nowhere", "manifests/self.yaml": "self.yaml", "manifests/repository": "../git",
		"registries/host": "../git", "registries/loop": ".", "static-pods": "git",
	} {
		err = errors.Join(err, os.Symlink(target, filepath.Join(dir, name)))
	}
	all := map[string][]byte{}
	for _, name := range files {
		err = errors.Join(err, addFiles(all, dir, name))
	}
	want := []string{"manifests/app.yaml", "manifests/z.yaml", "registries/host/app.yaml", "registries/z", "static-pods/app.yaml"}
	if got := slices.Sorted(maps.Keys(all)); err != nil || !slices.Equal(got, want) || string(all["manifests/app.yaml"]) != "app" {
		t.Errorf("got %q, %v", all, err)
	}
}
