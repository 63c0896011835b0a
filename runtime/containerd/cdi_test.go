package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestLocateFiles(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	translate := func(path string) string { return strings.Replace(path, "/kubelet", dir, 1) }
	for path, want := range map[string]string{"/kubelet/file": file, "/kubelet/missing": "/kubelet/missing", "/etc": "/etc"} {
		spec := &specs.Spec{Mounts: []specs.Mount{{Source: path}}, Hooks: &specs.Hooks{CreateContainer: []specs.Hook{{Path: path}}}}
		changed := locateFiles(spec, translate)
		if mount, hook := spec.Mounts[0].Source, spec.Hooks.CreateContainer[0].Path; mount != want || hook != want || changed != (path != want) {
			t.Errorf("%s: mount %s, hook %s, changed %t, want %s", path, mount, hook, changed, want)
		}
	}
}
