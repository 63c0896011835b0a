package rmtree_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/rmtree"
)

// nest creates nested directories below dir, deeper than any path can name, and a file in the last
// one.
func nest(t *testing.T, dir string, levels int) {
	t.Helper()
	at, err := unix.Open(dir, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	for i := 0; i < levels && err == nil; i++ {
		if err = unix.Mkdirat(at, "d", 0o700); err != nil {
			break
		}
		above := at
		at, err = unix.Openat(above, "d", unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		unix.Close(above)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(at)
	file, err := unix.Openat(at, "file", unix.O_CREAT|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(file)
}

// TestRemoveNeedsFewFiles removes more levels than the process can open files.
func TestRemoveNeedsFewFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dir")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	nest(t, dir, 3000)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	few := limit
	few.Cur = 200
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	err := rmtree.Remove(dir)
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory still exists: %v", err)
	}
}

func TestRemove(t *testing.T) {
	outside := filepath.Join(t.TempDir(), "outside")
	if err := os.WriteFile(outside, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, create := range map[string]func(path string) error{
		"nothing":         func(string) error { return nil },
		"file":            func(path string) error { return os.WriteFile(path, nil, 0) },
		"link":            func(path string) error { return os.Symlink(filepath.Dir(outside), path) },
		"empty directory": func(path string) error { return os.Mkdir(path, 0o700) },
		"directory": func(path string) error {
			err := os.MkdirAll(filepath.Join(path, "a", "b"), 0o700)
			for i := 0; i < 3000 && err == nil; i++ {
				err = os.WriteFile(filepath.Join(path, "a", strconv.Itoa(i)), nil, 0)
			}
			return errors.Join(err, os.Symlink(filepath.Dir(outside), filepath.Join(path, "a", "link")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "path")
			if err := create(path); err != nil {
				t.Fatal(err)
			}
			if err := rmtree.Remove(path); err != nil {
				t.Error(err)
			}
			if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("it still exists: %v", err)
			}
			if _, err := os.Stat(outside); err != nil {
				t.Errorf("the target of a link was removed: %v", err)
			}
		})
	}
}

// TestRemoveMounts checks that a mount below the path keeps its files, and that the contents of a
// path that is a mount point are removed.
func TestRemoveMounts(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	mount := func(dir string) (file string) {
		t.Helper()
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
			t.Skip("cannot mount here: ", err)
		}
		t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
		file = filepath.Join(dir, "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	dir := t.TempDir()
	below := mount(filepath.Join(dir, "above", "mount"))
	if err := rmtree.Remove(filepath.Join(dir, "above")); !errors.Is(err, unix.EBUSY) {
		t.Errorf("with a mount below: %v, want EBUSY", err)
	}
	if _, err := os.Stat(below); err != nil {
		t.Errorf("a file in a mount was removed: %v", err)
	}
	file := mount(filepath.Join(dir, "mount"))
	if err := rmtree.Remove(filepath.Dir(file)); !errors.Is(err, unix.EBUSY) {
		t.Errorf("of a mount point: %v, want EBUSY", err)
	}
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the contents of a mount point were not removed: %v", err)
	}
}

// TestRemoveCounting has a file with two names, below the level at which directories are moved up.
func TestRemoveCounting(t *testing.T) {
	const size = 4 << 20
	dir := filepath.Join(t.TempDir(), "dir")
	deep := dir + strings.Repeat("/d", 100)
	if err := errors.Join(os.MkdirAll(deep, 0o700), os.WriteFile(deep+"/file", make([]byte, size), 0o600), os.Link(deep+"/file", deep+"/link")); err != nil {
		t.Fatal(err)
	}
	var freed int64
	if err := rmtree.RemoveCounting(dir, &freed); err != nil || freed < size || freed >= 2*size {
		t.Errorf("freed %d bytes, want a little more than %d: %v", freed, size, err)
	}
}
