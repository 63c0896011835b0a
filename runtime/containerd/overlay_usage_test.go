package containerd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/snapshots"
)

// TestUsage compares the usage of a container's files with what containerd finds.
func TestUsage(t *testing.T) {
	s, err := newOverlaySnapshotter(Layout{Root: t.TempDir(), State: t.TempDir()}, func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Prepare(t.Context(), "container", ""); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil || len(entries) != 1 {
		t.Fatalf("%v, %v; want the directory of one snapshot", entries, err)
	}
	files := filepath.Join(s.dir, entries[0].Name(), "fs")
	if err := os.MkdirAll(filepath.Join(files, strings.Repeat("d/", 50)), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 30 {
		name := filepath.Join(files, "d", fmt.Sprint(i))
		if err := os.WriteFile(name, make([]byte, i*1000), 0o600); err != nil {
			t.Fatal(err)
		}
		for link := range i % 4 {
			if err := os.Link(name, fmt.Sprint(name, "-", link)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.Symlink("/", filepath.Join(files, "link")); err != nil {
		t.Fatal(err)
	}
	want, err := s.Snapshotter.Usage(t.Context(), "container")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Usage(t.Context(), "container"); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if err := s.Commit(t.Context(), "image", "container", snapshots.WithLabels(nil)); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Usage(t.Context(), "image"); err != nil || got != want {
		t.Errorf("after the commit: got %+v, %v; want %+v", got, err, want)
	}
}
