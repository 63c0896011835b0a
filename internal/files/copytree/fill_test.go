package copytree_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/files/copytree"
)

func TestFill(t *testing.T) {
	// Each file has the name of its tree as its content.
	tree := func(name, files string) string {
		dir := t.TempDir()
		for file := range strings.FieldsSeq(files) {
			path := filepath.Join(dir, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(name), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	source := tree("image", "a dir/b")
	for had, want := range map[string]string{
		"":                                  "a=image dir/b=image",
		"lost+found/x":                      "a=image dir/b=image lost+found/x=own",
		".hidden":                           ".hidden=own",
		".skiff-filling/half":               "a=image dir/b=image",
		".skiff-filling/half data":          ".skiff-filling/half=own data=own",
		".skiff-filled/dir/b a":             "a=own dir/b=own",
		".skiff-filled/dir/b dir/meanwhile": "dir/meanwhile=own",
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
