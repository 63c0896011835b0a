package volume

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
)

// TestNothingIsCreatedBehindLink has a link that appeared after the path was checked.
func TestNothingIsCreatedBehindLink(t *testing.T) {
	outside := t.TempDir()
	tree, err := filepath.EvalSymlinks(t.TempDir())
	if err := errors.Join(err, os.Symlink(outside, tree+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, typ := range []corev1.HostPathType{corev1.HostPathDirectoryOrCreate, corev1.HostPathFileOrCreate} {
		for dir, want := range map[string]error{tree: nil, tree + "/link": errLink} {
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
