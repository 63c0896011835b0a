package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyOurs(t *testing.T) {
	root := t.TempDir() // usually below /tmp, which everybody can write in, and is sticky
	dir := filepath.Join(root, "a", "b")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(root, "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{dir, link, "/"} {
		if !onlyOurs(path) {
			t.Errorf("%s: others could replace it", path)
		}
	}
	if onlyOurs(filepath.Join(dir, "missing")) || onlyOurs("/tmp") {
		t.Error("a directory that is missing, or everybody's, counts as ours")
	}
	outer := filepath.Dir(dir)
	if err := os.Chmod(outer, 0o777); err != nil {
		t.Fatal(err)
	}
	if onlyOurs(dir) || onlyOurs(link) {
		t.Error("others may rename its parent")
	}
	if os.Geteuid() != 0 {
		return
	}
	if err := os.Chmod(outer, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(outer, 65534, 0); err != nil {
		t.Fatal(err)
	}
	if onlyOurs(dir) {
		t.Error("its parent is another user's")
	}
}

func TestWithHome(t *testing.T) {
	for _, environ := range [][]string{{"A=b"}, {"A=b", "HOME="}} {
		got := withHome(environ)
		if len(got) != 2 || !filepath.IsAbs(variable(got, "HOME")) {
			t.Errorf("%q becomes %q", environ, got)
		}
	}
	if environ := []string{"HOME=/h"}; !slices.Equal(withHome(environ), environ) {
		t.Errorf("a home is replaced by %q", withHome(environ))
	}
}
