package volume

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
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
