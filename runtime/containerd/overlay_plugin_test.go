package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestCleanupOfNestedDirectories checks that the files of a container are removed even if it has
// nested more directories than the process can open files.
func TestCleanupOfNestedDirectories(t *testing.T) {
	s, err := newOverlaySnapshotter(Layout{Root: t.TempDir(), State: t.TempDir()}, func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, key := range []string{"kept", "removed"} {
		if _, err := s.Prepare(t.Context(), key, ""); err != nil {
			t.Fatal(err)
		}
	}
	snapshots, err := os.ReadDir(s.dir)
	if err != nil || len(snapshots) != 2 {
		t.Fatalf("%v, %v; want the directories of two snapshots", snapshots, err)
	}
	for _, e := range snapshots {
		if err := os.MkdirAll(filepath.Join(s.dir, e.Name(), "fs", strings.Repeat("d/", 1000)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Remove(t.Context(), "removed"); err != nil {
		t.Fatal(err)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	few := unix.Rlimit{Cur: 200, Max: limit.Max}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	err = s.Cleanup(t.Context())
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Error(err)
	}
	left, err := os.ReadDir(s.dir)
	if err != nil || len(left) != 1 || left[0].Name() != snapshots[0].Name() {
		t.Errorf("%v, %v; want only the directory of the snapshot that was not removed", left, err)
	}
}
