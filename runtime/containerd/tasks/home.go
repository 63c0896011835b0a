package tasks

import (
	"bytes"
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skiff/internal/files/podfile"
)

// maxPasswd limits a container's /etc/passwd, in bytes.
const maxPasswd = 10 << 20

// setHome gives a process the variable HOME, unless it has one. Otherwise runc reads the container's /etc/passwd
// as root, even if that is a pipe or a link to /proc/kmsg. The embedded runc has a patch for that; the system's has not.
func setHome(p *specs.Process, rootfs string, mounts []specs.Mount) {
	if p == nil {
		return
	}
	for _, variable := range slices.Backward(p.Env) { // the last one counts
		if home, ok := strings.CutPrefix(variable, "HOME="); ok && home != "" {
			return
		} else if ok {
			break
		}
	}
	var home string
	_, _ = user.ParsePasswdFilter(bytes.NewReader(readPasswd(rootfs, mounts)), func(u user.User) bool {
		if u.Uid == int(p.User.UID) && home == "" {
			home = cmp.Or(u.Home, "/")
		}
		return false // a file may have millions
	})
	p.Env = append(p.Env, "HOME="+cmp.Or(home, "/"))
}

// readPasswd returns the container's /etc/passwd, or nil unless that is a regular file in its image or in a volume.
func readPasswd(rootfs string, mounts []specs.Mount) []byte {
	dir, name := rootfs, "etc/passwd"
	for _, m := range mounts {
		if !filepath.IsAbs(m.Source) { // tmpfs
			continue
		}
		switch filepath.Clean(m.Destination) {
		case "/etc":
			dir, name = m.Source, "passwd"
		case "/etc/passwd":
			dir, name = filepath.Split(m.Source)
		}
	}
	text, _ := podfile.Read(dir, name, maxPasswd)
	return text
}
