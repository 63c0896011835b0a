package mounts

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAt(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	disk, data := filepath.Join(root, "disk"), filepath.Join(root, "data")
	if err := os.MkdirAll(filepath.Join(disk, "pods/a"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(disk, data); err != nil {
		t.Fatal(err)
	}
	all := []string{"/", root, disk, disk + "/pods/a/b c", disk + "s/x", disk + "/images", disk + "/pods/a"}
	for _, tc := range []struct{ dirs, want []string }{
		{[]string{disk}, []string{disk, disk + "/pods/a/b c", disk + "/images", disk + "/pods/a"}},
		{[]string{data}, []string{data, data + "/pods/a/b c", data + "/images", data + "/pods/a"}},
		{[]string{data + "/pods", data + "/images/"}, []string{data + "/pods/a/b c", data + "/images", data + "/pods/a"}},
		{[]string{data + "/pods/a"}, []string{data + "/pods/a/b c", data + "/pods/a"}},
		{[]string{data + "/missing"}, nil},
		{[]string{"/"}, all},
	} {
		if got := at(all, tc.dirs); !slices.Equal(got, tc.want) {
			t.Errorf("%q: %q, want %q", tc.dirs, got, tc.want)
		}
	}
}
