package containerd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// oneSnapshot is an oci.Client whose containers all have the same mount.
type oneSnapshot struct {
	snapshots.Snapshotter
	mount mount.Mount
}

func (o oneSnapshot) SnapshotService(string) snapshots.Snapshotter { return o }

func (o oneSnapshot) Mounts(context.Context, string) ([]mount.Mount, error) {
	return []mount.Mount{o.mount}, nil
}

// TestUserDatabase lets containerd look up a user. If it opened one of the pipes, the test would hang.
func TestUserDatabase(t *testing.T) {
	registerImageView()
	const user = "web:x:33:44::/:/bin/sh\n"
	type files map[string]string // "|" is a pipe, and "-> X" a link
	for name, c := range map[string]struct {
		layers []files // from the top
		want   string
	}{
		"one layer":             {[]files{{"etc/passwd": user}}, ""},
		"a lower layer":         {[]files{{"etc/other": ""}, {"etc/passwd": user}}, ""},
		"a link":                {[]files{{"etc/passwd": "-> /nix/passwd"}, {"nix/passwd": user}}, ""},
		"a link in one layer":   {[]files{{"etc/passwd": "-> /nix/passwd", "nix/passwd": user}}, ""},
		"a pipe":                {[]files{{"etc/passwd": "|"}, {"etc/other": ""}}, "not a regular file"},
		"a pipe in one layer":   {[]files{{"etc/passwd": "|"}}, "not a regular file"},
		"a link to a pipe":      {[]files{{"etc/passwd": "-> ../pipe"}, {"pipe": "|"}}, "not a regular file"},
		"a pipe as the parent":  {[]files{{"etc": "|"}, {"other": ""}}, "any"},
		"a hidden parent":       {[]files{{"etc/other": ""}, {"etc": "|"}, {"etc/passwd": user}}, ""},
		"a link out of a layer": {[]files{{"etc/passwd": "-> ../../../../../../../../etc/passwd"}, {"other": ""}}, "any"},
	} {
		t.Run(name, func(t *testing.T) {
			var dirs []string
			for _, layer := range c.layers {
				dirs = append(dirs, t.TempDir())
				for name, content := range layer {
					makeFile(t, filepath.Join(dirs[len(dirs)-1], name), content)
				}
			}
			m := mount.Mount{Type: "overlay", Options: []string{"lowerdir=" + strings.Join(dirs, ":")}}
			if len(dirs) == 1 {
				m = mount.Mount{Type: "bind", Source: dirs[0]}
			}
			spec := &specs.Spec{Linux: &specs.Linux{}}
			err := oci.WithUser("web")(t.Context(), oneSnapshot{mount: m}, &containers.Container{Snapshotter: "any", SnapshotKey: "any"}, spec)
			if c.want == "" && (err != nil || spec.Process.User.GID != 44) || c.want != "" && err == nil || c.want != "" && c.want != "any" && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %+v, %v; want the error %q", spec.Process.User, err, c.want)
			}
		})
	}
}

func makeFile(t *testing.T, path, content string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	switch target, isLink := strings.CutPrefix(content, "-> "); {
	case err != nil:
	case isLink:
		err = os.Symlink(target, path)
	case content == "|":
		err = unix.Mkfifo(path, 0o600)
	default:
		err = os.WriteFile(path, []byte(content), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
