package wellknown

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestMount mounts the directories of several instances at one path.
func TestMount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	root := t.TempDir()
	at := filepath.Join(root, "at")
	if err := os.MkdirAll(filepath.Join(at, "left by another distribution"), 0o755); err != nil {
		t.Fatal(err)
	}
	before := Paths
	Paths = []Path{{"logs/pods", at}}
	t.Cleanup(func() { Paths = before })

	dirs := map[string]string{}
	for _, name := range []string{"a", "b", "c"} {
		dirs[name] = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Join(dirs[name], "logs/pods", "of "+name), 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = Unmount(dirs[name]) })
	}
	for _, step := range []struct {
		do   func(string) error
		who  string
		want string
	}{
		{Mount, "a", "of a"},
		{Mount, "a", "of a"}, // a restart
		{Mount, "b", "of a"},
		{Unmount, "b", "of a"},
		{Unmount, "a", "left by another distribution"},
		{Unmount, "a", "left by another distribution"},
		{Mount, "b", "of b"},
		{func(dir string) error { return errors.Join(os.RemoveAll(dir), Mount(dirs["c"])) }, "b", "of c"}, // b is gone for good
		{Unmount, "c", "left by another distribution"},
	} {
		if err := step.do(dirs[step.who]); err != nil {
			t.Fatal(err)
		}
		entries, err := os.ReadDir(at)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range entries {
			got += e.Name()
		}
		if got != step.want {
			t.Fatalf("after a step of %s: %q, want %q", step.who, got, step.want)
		}
	}
}
