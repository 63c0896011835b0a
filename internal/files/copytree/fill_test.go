package copytree_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/copytree"
)

func TestFill(t *testing.T) {
	// Each file has the name of its tree as its content.
	tree := func(name, files string) string {
		dir := t.TempDir()
		for file := range strings.FieldsSeq(files) {
			path := filepath.Join(dir, file)
			create := func() error { return os.WriteFile(path, []byte(name), 0o644) }
			if filepath.Base(file) == "mark" {
				create = func() error { return os.Symlink("made by Skiff", path) }
			}
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), create()); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	source := tree("image", "a dir/b")
	for had, want := range map[string]string{
		"":             "a=image dir/b=image",
		"lost+found/x": "a=image dir/b=image lost+found/x=own",
		".hidden":      ".hidden=own",
		".skiff-filling/mark .skiff-filling/files/half":              "a=image dir/b=image",
		".skiff-filling/half data":                                   ".skiff-filling/half=own data=own",
		".skiff-filled/mark a":                                       "a=own",
		".skiff-filled/files/secret":                                 ".skiff-filled/files/secret=own",
		".skiff-filled/mark .skiff-filled/files/dir/b a":             "a=own dir/b=own",
		".skiff-filled/mark .skiff-filled/files/dir/b dir/meanwhile": "dir/meanwhile=own",
	} {
		target := tree("own", had)
		if err := copytree.Fill(t.Context(), source, target); err != nil {
			t.Fatal(err)
		}
		var got []string
		_ = fs.WalkDir(os.DirFS(target), ".", func(path string, _ fs.DirEntry, _ error) error {
			if content, err := os.ReadFile(filepath.Join(target, path)); err == nil {
				got = append(got, path+"="+string(content))
			}
			return nil
		})
		if needed, err := copytree.NeedsFill(target); strings.Join(got, " ") != want || needed || err != nil {
			t.Errorf("with %q: got %q, want %q; needs more: %v, %v", had, got, want, needed, err)
		}
	}
}

func TestFillGivesNoRights(t *testing.T) {
	source, target := t.TempDir(), t.TempDir()
	program := filepath.Join(source, "program")
	_ = unix.Mknod(filepath.Join(source, "device"), unix.S_IFCHR|0o666, 0x103) // only root can
	if err := errors.Join(os.WriteFile(program, nil, 0o755), unix.Chmod(program, 0o6755)); err != nil {
		t.Fatal(err)
	}
	if err := copytree.Fill(t.Context(), source, target); err != nil {
		t.Fatal(err)
	}
	entries, _ := os.ReadDir(target)
	if info, err := os.Stat(filepath.Join(target, "program")); err != nil || info.Mode() != 0o755 || len(entries) != 1 {
		t.Errorf("got %v with %v, %v; want only a plain program", entries, info, err)
	}
}

func TestFillDeletesNothingOfOthers(t *testing.T) {
	source, target := t.TempDir(), t.TempDir()
	renamed := filepath.Join(target, ".skiff-filling/files")
	if err := errors.Join(os.Mkdir(filepath.Join(source, "a"), 0o755), os.MkdirAll(filepath.Join(renamed, "data"), 0o700)); err != nil {
		t.Fatal(err)
	}
	err := copytree.Fill(t.Context(), source, target)
	if entries, _ := os.ReadDir(renamed); err == nil || len(entries) != 1 {
		t.Errorf("got %v, and %v is left", err, entries)
	}
}
