package folder

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The rules are tested with the scripts of package manifests.

// TestWatch checks with real inotify events that changes in subfolders and behind links are noticed.
func TestWatch(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string) func() error { return func() error { return os.WriteFile(path(name), nil, 0o600) } }
	for _, d := range []string{"manifests", "git", "linked"} {
		if err := os.Mkdir(path(d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := write("git/a.yaml")(); err != nil {
		t.Fatal(err)
	}
	for _, change := range []func() error{
		func() error { return os.Symlink("../git/a.yaml", path("manifests/a.yaml")) },
		write("git/a.yaml"),
		func() error { return os.Mkdir(path("manifests/apps"), 0o700) },
		write("manifests/apps/b.yaml"),
		func() error { return os.Symlink("../linked", path("manifests/more")) },
		write("linked/c.yaml"),
		func() error { return os.Rename(path("manifests"), path("moved")) },
	} {
		changed, stop, err := watch(slices.Collect(maps.Keys(scanFolders(dir, memory{}, nil).watch)))
		if err == nil {
			err = change()
		}
		if err != nil {
			t.Fatal(err)
		}
		<-changed
		stop()
	}
}

func TestMentions(t *testing.T) {
	for text, want := range map[string]bool{"web": true, "name: web\n": true, `web-2 "web"`: true, "cobweb web-2 web.com": false, "": false} {
		if got := Mentions([]byte(text), "web"); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
