package dirwalk_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/dirwalk"
	"skiff/internal/files/rmtree"
)

// TestWalk checks that everything is visited once, with many files in a directory, and more nested directories than a
// path can name.
func TestWalk(t *testing.T) {
	dir := t.TempDir()
	want := 0
	create := func(path string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 300 {
		create(filepath.Join(dir, "wide", fmt.Sprintf("directory-%d", i), "file"))
		create(filepath.Join(dir, "wide", fmt.Sprintf("file-%d", i)))
		want += 3
	}
	if err := os.Symlink("wide", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	deep := filepath.Join(dir, "deep")
	if err := os.Mkdir(deep, 0o755); err != nil {
		t.Fatal(err)
	}
	const levels = 200
	nest(t, deep, levels)
	t.Cleanup(func() {
		if err := rmtree.Remove(deep); err != nil {
			t.Error(err)
		}
	})
	want += 3 + 2*levels // wide, link, deep, and a directory and a file on each level

	seen := map[uint64]string{}
	err := dirwalk.Walk(dir, func(_ int, name string, st *unix.Stat_t) error {
		if other, ok := seen[st.Ino]; ok {
			return fmt.Errorf("visited twice, also as %s", other)
		}
		seen[st.Ino] = name
		return nil
	})
	if err != nil || len(seen) != want {
		t.Errorf("visited %d files: %v; want %d", len(seen), err, want)
	}
}

const longName = "a-name-with-which-200-levels-exceed-the-longest-path"

// nest creates nested directories, each with a file.
func nest(t *testing.T, dir string, levels int) {
	t.Helper()
	at, err := unix.Open(dir, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	for range levels {
		if err != nil {
			break
		}
		var file, child int
		if file, err = unix.Openat(at, "z", unix.O_CREAT|unix.O_WRONLY|unix.O_CLOEXEC, 0o644); err == nil {
			unix.Close(file)
			err = unix.Mkdirat(at, longName, 0o755)
		}
		if err == nil {
			child, err = unix.Openat(at, longName, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		}
		unix.Close(at)
		at = child
	}
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(at)
}

// TestMoved checks that the walk does not leave the directory if a pod moves a subdirectory.
func TestMoved(t *testing.T) {
	dir := t.TempDir()
	deep := dir
	for range 40 {
		deep = filepath.Join(deep, "d")
	}
	if err := os.MkdirAll(deep, 0o755); err != nil {
		t.Fatal(err)
	}
	levels := 0
	err := dirwalk.Walk(dir, func(int, string, *unix.Stat_t) error {
		if levels++; levels < 40 {
			return nil
		}
		return os.Rename(filepath.Dir(deep), filepath.Join(dir, "moved"))
	})
	if err == nil {
		t.Error("no error after a directory was moved")
	}
}
