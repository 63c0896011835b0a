package safepath_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"skiff/internal/files/safepath"
)

func TestStranger(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "bin") // /tmp is sticky
	file, link := filepath.Join(dir, "crun"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(file, nil, 0o755), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		dir, file fs.FileMode
		want      string
	}{
		{0o755, 0o755, ""},
		{0o777 | fs.ModeSticky, 0o755, ""},
		{0o777, 0o755, "other users can change " + dir},
		{0o755, 0o757, "other users can change " + file},
		{0o755, 0o757 | fs.ModeSticky, "other users can change " + file},
	} {
		if err := errors.Join(os.Chmod(dir, tc.dir), os.Chmod(file, tc.file)); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{file, link} {
			if got := safepath.Stranger(path); got != tc.want {
				t.Errorf("%s with modes %v and %v: %q, want %q", path, tc.dir, tc.file, got, tc.want)
			}
		}
	}
	if safepath.Stranger(filepath.Join(dir, "missing")) == "" {
		t.Error("a missing file is trusted")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root, to give a file to another user")
	}
	if err := errors.Join(os.Chmod(file, 0o755), os.Chown(file, 65534, 0)); err != nil {
		t.Fatal(err)
	}
	if got := safepath.Stranger(file); got != "user 65534 can change "+file {
		t.Errorf("a user's file: %q", got)
	}
}
