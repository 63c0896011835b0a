package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/paths"
)

// TestNothingIsCreatedBehindLink has a link that appeared after the path was checked.
func TestNothingIsCreatedBehindLink(t *testing.T) {
	outside := t.TempDir()
	tree, err := filepath.EvalSymlinks(t.TempDir())
	if err := errors.Join(err, os.Symlink(outside, tree+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, typ := range []corev1.HostPathType{corev1.HostPathDirectoryOrCreate, corev1.HostPathFileOrCreate} {
		for dir, want := range map[string]error{tree: nil, tree + "/link": paths.ErrPlanted} {
			path := filepath.Join(dir, string(typ))
			err := checkHostPath(&corev1.HostPathVolumeSource{Path: path, Type: &typ}, true)
			if _, missing := os.Stat(path); !errors.Is(err, want) || (missing == nil) != (want == nil) {
				t.Errorf("%s: got %v and %v, want %v", path, err, missing, want)
			}
		}
	}
}

// TestMissingFolderStaysMissing restarts a container whose folder was moved away after its volume had been set up.
func TestMissingFolderStaysMissing(t *testing.T) {
	m := New(Config{PodsDir: os.DevNull, Mounter: HostMounter{}}) // where nothing can be mounted
	for _, sub := range []string{".", "data"} {
		folder := container.Volume{Path: filepath.Join(t.TempDir(), "wiki"), NoLinks: true}
		_, err := m.SubPath(&corev1.Pod{}, folder, "folder", "web", 0, sub)
		if _, missing := os.Stat(folder.Path); !errors.Is(err, os.ErrNotExist) || missing == nil {
			t.Errorf("%s: got %v, and for the folder %v", sub, err, missing)
		}
	}
}

// TestLinkAfterCheck replaces a local volume by a link at moments at which its path has been checked.
func TestLinkAfterCheck(t *testing.T) {
	for name, checksBefore := range map[string]int{"before it is shown to backup tools": 1, "before fsGroup is applied": 2} {
		t.Run(name, func(t *testing.T) {
			d, outside := newDatabase(t), t.TempDir()
			d.check(os.Chmod(outside, 0o700))
			d.cfg.Exposed = func(path string) (string, error) {
				if checksBefore--; checksBefore == 0 {
					d.check(errors.Join(os.RemoveAll(d.dir), os.Symlink(outside, d.dir)))
				}
				return path, nil
			}
			_, err := d.SetUp(t.Context(), groupPod("a"), nil)
			if info, _ := os.Stat(outside); !strings.Contains(fmt.Sprint(err), paths.ErrPlanted.Error()) || info.Mode().Perm() != 0o700 {
				t.Errorf("got %v, and the link's target has the mode %s", err, info.Mode())
			}
		})
	}
}

// TestTreeAfterSetUp starts a container again after an application has got the directory around its volume.
func TestTreeAfterSetUp(t *testing.T) {
	d, pod, exposed := newDatabase(t), groupPod("a"), ""
	d.cfg.Exposed = func(string) (string, error) { return exposed, nil }
	d.changes(pod)
	for _, exposed = range []string{"", d.dir} {
		if v, err := d.Volume(pod, "v"); err != nil || v.Path != d.dir || v.NoLinks != (exposed != "") {
			t.Errorf("exposed as %q: got %+v, %v", exposed, v, err)
		}
	}
}

func TestPlantedDevice(t *testing.T) {
	d := newDatabase(t)
	d.check(os.RemoveAll(d.dir))
	if err := unix.Mknod(d.dir, unix.S_IFBLK|0o600, 0); err != nil {
		t.Skipf("needs root to make a device node: %v", err)
	}
	d.cfg.Exposed = func(path string) (string, error) { return path, nil }
	if _, err := d.SetUp(t.Context(), groupPod("a"), nil); !strings.Contains(fmt.Sprint(err), "a directory that containers write to") {
		t.Errorf("got %v", err)
	}
}
