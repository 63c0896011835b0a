package volume

import (
	"os"
	"path/filepath"
	"testing"
)

// TestUpdateFollowsNoLinks checks that links in a volume do not make an update remove files of the node (CVE-2017-1002102).
func TestUpdateFollowsNoLinks(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	victim := filepath.Join(outside, "file")
	if err := os.WriteFile(victim, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writeAtomically(dir, map[string]file{"old/file": {mode: 0o644}}, nil); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"old", dataLink + "/old", "..older", dataLink} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(outside, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := writeAtomically(dir, map[string]file{"new": {mode: 0o644}}, nil); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 1 || left[0].Name() != "file" {
		t.Errorf("outside of the volume are %v, %v", left, err)
	}
}
