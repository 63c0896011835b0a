package tasks

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestSetHome(t *testing.T) {
	regular := func(path string) error {
		return os.WriteFile(path, []byte("root:x:0:0::/root:/bin/sh\napp:x:7:7::/app:/bin/sh\nsame:x:7:7::/same:/bin/sh\n"), 0o644)
	}
	pipe := func(path string) error { return syscall.Mkfifo(path, 0o644) }
	link := func(to string) func(string) error { return func(path string) error { return os.Symlink(to, path) } }
	volume := t.TempDir()
	if err := os.WriteFile(filepath.Join(volume, "passwd"), []byte("root:x:0:0::/volume:/bin/sh\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		create    func(path string) error
		mounts    []specs.Mount
		uid       uint32
		env, want string
	}{
		"root":               {create: regular, want: "HOME=/root"},
		"the first of two":   {create: regular, uid: 7, want: "HOME=/app"},
		"an unknown user":    {create: regular, uid: 8, want: "HOME=/"},
		"set":                {create: regular, env: "HOME=/own", want: "HOME=/own"},
		"set and emptied":    {create: regular, env: "HOME=/own HOME=", want: "HOME=/own HOME= HOME=/root"},
		"a pipe":             {create: pipe, want: "HOME=/"},
		"a link to the node": {create: link(filepath.Join(volume, "passwd")), want: "HOME=/"},
		"a mounted file":     {create: pipe, mounts: []specs.Mount{{Source: filepath.Join(volume, "passwd"), Destination: "/etc/passwd"}}, want: "HOME=/volume"},
		"a mounted /etc":     {create: regular, mounts: []specs.Mount{{Source: volume, Destination: "/etc/"}}, want: "HOME=/volume"},
	} {
		rootfs := t.TempDir()
		if err := os.Mkdir(filepath.Join(rootfs, "etc"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := c.create(filepath.Join(rootfs, "etc/passwd")); err != nil {
			t.Fatal(err)
		}
		p := &specs.Process{Env: strings.Fields(c.env), User: specs.User{UID: c.uid}}
		setHome(p, rootfs, c.mounts)
		if got := strings.Join(p.Env, " "); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
