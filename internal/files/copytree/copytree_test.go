package copytree_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/copytree"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestCopy(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	old := time.Unix(1e9, 0)
	must(t,
		os.Mkdir(from+"/dir", 0o750), os.WriteFile(from+"/dir/file", []byte("data"), 0o640), os.Link(from+"/dir/file", from+"/link"),
		os.Symlink("/etc/passwd", from+"/symlink"), unix.Mkfifo(from+"/pipe", 0o600), unix.Setxattr(from+"/dir/file", "user.a", []byte("b"), 0),
		os.WriteFile(from+"/sparse", []byte("start"), 0o600), os.Truncate(from+"/sparse", 1<<30), os.Chtimes(from+"/dir/file", old, old), os.Chmod(from, 0o770|os.ModeSticky),
	)
	must(t, copytree.Copy(t.Context(), from, to))
	data, err := os.ReadFile(to + "/dir/file")
	if err != nil || string(data) != "data" {
		t.Errorf("content %q, %v", data, err)
	}
	a, errA := os.Stat(to + "/dir/file")
	b, errB := os.Stat(to + "/link")
	must(t, errA, errB)
	if a.Mode() != 0o640 || !a.ModTime().Equal(old) || !os.SameFile(a, b) {
		t.Errorf("mode %v, time %v, hard link %v", a.Mode(), a.ModTime(), os.SameFile(a, b))
	}
	if target, err := os.Readlink(to + "/symlink"); err != nil || target != "/etc/passwd" {
		t.Errorf("symbolic link: %q, %v", target, err)
	}
	value := make([]byte, 8)
	if n, err := unix.Getxattr(to+"/dir/file", "user.a", value); err != nil || string(value[:n]) != "b" {
		t.Errorf("extended attribute: %q, %v", value[:max(n, 0)], err)
	}
	sparse, err := os.Stat(to + "/sparse")
	must(t, err)
	if used := sparse.Sys().(*syscall.Stat_t).Blocks * 512; sparse.Size() != 1<<30 || used > 1<<20 {
		t.Errorf("sparse file: size %d, %d bytes on disk", sparse.Size(), used)
	}
	if info, err := os.Lstat(to + "/pipe"); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		t.Errorf("named pipe: %v, %v", info, err)
	}
	if info, err := os.Stat(to); err != nil || info.Mode().Perm() != 0o770 || info.Mode()&os.ModeSticky == 0 {
		t.Errorf("the volume's own mode: %v, %v", info.Mode(), err)
	}
}

func TestCopyIsCanceled(t *testing.T) {
	from := t.TempDir()
	must(t, os.WriteFile(filepath.Join(from, "file"), nil, 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := copytree.Copy(ctx, from, t.TempDir()); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want context.Canceled", err)
	}
}
