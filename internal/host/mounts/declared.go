package mounts

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// declaration is a mount that the administrator has configured. One with noauto counts as well: its disk is just as
// missing until somebody unlocks or plugs it in.
type declaration struct {
	point string
	// source is the file that declares it.
	source string
	// bind is the directory that a bind mount shows, "" for other mounts.
	bind string
}

// newBox reads the declarations in etc, and resolves the links in their paths. It does not touch what is mounted,
// because a network file system whose server is gone would block.
func newBox(etc string, mounted func() ([]*mountinfo.Info, error)) box {
	b := box{declared(etc), mounted}
	all, _ := mounted() // those who need the list report the error
	for i, d := range b.declared {
		if slices.ContainsFunc(all, func(m *mountinfo.Info) bool { return m.Mountpoint == d.point }) {
			continue
		}
		if dirs, _ := trace(d.point); len(dirs) > 0 {
			b.declared[i].point = dirs[len(dirs)-1]
		}
	}
	return b
}

// notDisks are the types of file systems that never have data to lose.
var notDisks = []string{"swap", "ignore", "tmpfs", "ramfs", "proc", "sysfs", "devtmpfs", "devpts"}

// fstabEscapes are the escapes of getmntent(3).
var fstabEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`, `\\`, `\`)

// declared returns the mounts that the files in etc declare. The distribution's own units are left out: most of them
// are never started.
func declared(etc string) (all []declaration) {
	add := func(source, what, where, kind, options string) {
		if !filepath.IsAbs(where) || slices.Contains(notDisks, kind) {
			return
		}
		d := declaration{point: filepath.Clean(where), source: source}
		if o := strings.Split(options, ","); slices.Contains(o, "bind") || slices.Contains(o, "rbind") {
			d.bind = what
		}
		all = append(all, d)
	}
	fstab := filepath.Join(etc, "fstab")
	text, _ := os.ReadFile(fstab) // containers have none
	for line := range strings.Lines(string(text)) {
		if f := append(strings.Fields(line), "", "", "", ""); !strings.HasPrefix(f[0], "#") {
			add(fstab, fstabEscapes.Replace(f[0]), fstabEscapes.Replace(f[1]), f[2], f[3])
		}
	}
	units, _ := filepath.Glob(filepath.Join(etc, "systemd/system/*.mount")) // the pattern is valid
	for _, unit := range units {
		text, _ := os.ReadFile(unit) // a masked unit is empty
		keys := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(line, "=")
			keys[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
		add(unit, keys["What"], keys["Where"], keys["Type"], keys["Options"])
	}
	return all
}
