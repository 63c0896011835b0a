package diskusage_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/diskusage"
)

func TestOf(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]diskusage.Usage{
		"file": {Bytes: 1 << 20, Inodes: 1},
		"none": {},
		"":     {Bytes: 1 << 20, Inodes: 3},
	} {
		got, err := diskusage.Of(t.Context(), filepath.Join(dir, path))
		if extra := got.Bytes - want.Bytes; err != nil || got.Inodes != want.Inodes || extra < 0 || extra > 64<<10 {
			t.Errorf("%q: got %+v, %v; want about %+v", path, got, err, want)
		}
	}
}

// TestMounts checks that files in a mount do not count, unless it is the path itself.
func TestMounts(t *testing.T) {
	dir := t.TempDir()
	mounted := filepath.Join(dir, "mounted")
	if err := os.Mkdir(mounted, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", mounted, "tmpfs", 0, "size=2m"); err != nil {
		t.Skip("cannot mount here: ", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(mounted, unix.MNT_DETACH) })
	if err := os.WriteFile(filepath.Join(mounted, "file"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := diskusage.Of(t.Context(), dir); err != nil || got.Inodes != 2 || got.Bytes > 64<<10 {
		t.Errorf("above the mount: got %+v, %v", got, err)
	}
	if got, err := diskusage.Of(t.Context(), mounted); err != nil || got.Inodes != 2 || got.Bytes < 1<<20 {
		t.Errorf("the mount: got %+v, %v", got, err)
	}
}

// TestDepth checks that files cannot be hidden in many levels of directories.
func TestDepth(t *testing.T) {
	for levels, hidden := range map[int]bool{100: false, 300: true} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, strings.Repeat("d/", levels)), 0o700); err != nil {
			t.Fatal(err)
		}
		if got, err := diskusage.Of(t.Context(), dir); err != nil || (got.Bytes > 1<<30) != hidden || (got.Inodes > 1000) != hidden {
			t.Errorf("%d levels: %+v, %v", levels, got, err)
		}
	}
}

// TestMemory checks that the names in a directory are not all in memory at once.
func TestMemory(t *testing.T) {
	const files = 20_000
	dir := t.TempDir()
	for i := range files {
		if err := os.Symlink("x", filepath.Join(dir, fmt.Sprintf("%0200d", i))); err != nil {
			t.Fatal(err)
		}
	}
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	debug.FreeOSMemory()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	usage, err := diskusage.Of(t.Context(), dir)
	runtime.ReadMemStats(&after)
	if err != nil || usage.Inodes != files+1 {
		t.Fatalf("%+v, %v; want %d inodes", usage, err, files+1)
	}
	if grown := int64(after.HeapSys-after.HeapReleased) - int64(before.HeapSys-before.HeapReleased); grown > 3<<20 {
		t.Errorf("the heap grew by %d bytes", grown)
	}
}
