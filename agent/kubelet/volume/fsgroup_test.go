package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// owners returns the mode and group of everything in a directory.
func owners(t *testing.T, dir string) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		out = append(out, fmt.Sprintf("%s %v %d", strings.TrimPrefix(path, filepath.Dir(dir)), info.Mode(), info.Sys().(*syscall.Stat_t).Gid))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestSetVolumeOwnership(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change groups")
	}
	top := t.TempDir()
	foreign, dir := filepath.Join(top, "foreign"), filepath.Join(top, "v")
	for _, err := range []error{
		os.Mkdir(foreign, 0o700), os.WriteFile(foreign+"/secret", nil, 0o600), os.MkdirAll(dir+"/sub", 0o755), os.WriteFile(dir+"/sub/tool", nil, 0o755),
		os.Symlink(foreign, dir+"/dir"), os.Symlink(foreign+"/secret", dir+"/file"),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	before := owners(t, foreign)
	if err := newOwnership(2000, false).change(t.Context(), dir, corev1.FSGroupChangeAlways); err != nil {
		t.Fatal(err)
	}
	want := []string{"/v dgrwxrwxr-x 2000", "/v/dir Lrwxrwxrwx 2000", "/v/file Lrwxrwxrwx 2000", "/v/sub dgrwxrwxr-x 2000", "/v/sub/tool -rwxrwxr-x 2000"}
	if got := owners(t, dir); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if after := owners(t, foreign); !slices.Equal(after, before) {
		t.Errorf("files outside of the volume have changed: %q, before %q", after, before)
	}

	if err := os.Chmod(dir+"/sub", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := newOwnership(2000, false).change(t.Context(), dir, corev1.FSGroupChangeOnRootMismatch); err != nil {
		t.Fatal(err)
	}
	if got := owners(t, dir); got[3] != "/v/sub drwx------ 2000" {
		t.Errorf("OnRootMismatch changed files although the root was right: %q", got)
	}
}

// TestInterruptedOwnership checks that OnRootMismatch continues a change that was interrupted.
func TestInterruptedOwnership(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	o := newOwnership(int64(os.Getgid()), false)
	if err := o.change(ended, dir, corev1.FSGroupChangeOnRootMismatch); !errors.Is(err, context.Canceled) {
		t.Errorf("after the context has ended: %v", err)
	}
	if err := o.change(t.Context(), dir, corev1.FSGroupChangeOnRootMismatch); err != nil {
		t.Fatal(err)
	}
	if got := owners(t, dir); !strings.Contains(got[1], "/sub dgrwxrwxr-x") {
		t.Errorf("after the second attempt: %q", got)
	}
}

// TestRefusedOwnership checks that a file which cannot be changed does not keep a pod from starting.
func TestRefusedOwnership(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change groups")
	}
	dir := t.TempDir()
	sub := filepath.Join(dir, "sub")
	if err := os.Mkdir(sub, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", sub, "tmpfs", unix.MS_RDONLY, ""); err != nil {
		t.Skipf("mount: %v", err)
	}
	defer unix.Unmount(sub, 0)
	o := newOwnership(2000, false)
	if err := o.change(t.Context(), dir, corev1.FSGroupChangeAlways); err != nil || !errors.Is(o.refused, unix.EROFS) {
		t.Errorf("error %v, refused %v", err, o.refused)
	}
	if got := owners(t, dir); !strings.HasSuffix(got[0], " 2000") {
		t.Errorf("the rest was not changed: %q", got)
	}
}
