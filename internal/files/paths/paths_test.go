package paths

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestWithin(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"/a", "/a"}: true, {"/a/b", "/a/"}: true, {"/a", "/"}: true, {"a", "."}: true,
		{"/ab", "/a"}: false, {"/a/../b", "/a"}: false, {"/a", "."}: false, {"/a", ""}: false,
	} {
		if got := Within(pair[0], pair[1]); got != want {
			t.Errorf("Within%q = %t", pair, got)
		}
	}
}

func TestLinks(t *testing.T) {
	root := Resolve(t.TempDir()) + "/"
	err := errors.Join(os.MkdirAll(root+"a/b", 0o700), os.Symlink("a/b", root+"down"), os.Symlink(root+"down/..", root+"up"),
		os.Symlink("../..", root+"a/b/top"), os.Symlink("loop", root+"loop"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ path, want, links string }{
		{"a/b", "a/b", ""},
		{"down/new/dir", "a/b/new/dir", "down"},
		{"up", "a", "up down"},
		{"down/top/a", "a", "down a/b/top"},
	} {
		var links []string
		got, err := Follow(root+c.path, func(link string) error {
			links = append(links, strings.TrimPrefix(link, root))
			return nil
		})
		if got != root+c.want || strings.Join(links, " ") != c.links {
			t.Errorf("Follow(%s) = %s, %v, through %q", c.path, got, err, links)
		}
		if got := Resolve(root + c.path); got != root+c.want {
			t.Errorf("Resolve(%s) = %s", c.path, got)
		}
	}
	if _, err := Follow(root+"loop", func(string) error { return nil }); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("a loop: %v", err)
	}
}
