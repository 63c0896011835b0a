package e2e

import (
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/test/e2e/host"
)

// builds writes the archives of other versions into a directory.
type builds struct {
	releasetest.Build
	t        *testing.T
	dir      string
	archives int
}

// newBuilds gives each host its own skiff of a version v0.5.
func newBuilds(t *testing.T, hosts ...*host.Host) *builds {
	t.Helper()
	b := &builds{Build: releasetest.NewBuild(t, hosts[0].Binary), t: t, dir: hosts[0].Dir}
	first := b.write("skiff-old", b.Executable(5))
	for _, h := range hosts {
		h.Binary = filepath.Join(h.Dir, "skiff")
		if err := os.Link(first, h.Binary); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// archive writes the archive of a release, with one of gzip's levels of compression.
func (b *builds) archive(minor, level int, executable []byte) string {
	a := release.Archive{Version: b.Version(minor), Arch: runtime.GOARCH}
	b.archives++
	return b.write(fmt.Sprint("archive-", b.archives), releasetest.Pack(b.t, level, releasetest.Files(a, executable)))
}

// script writes the archive of a release whose server or agent runs lines of the shell.
func (b *builds) script(minor int, lines string) string {
	return b.archive(minor, gzip.BestSpeed, releasetest.Script(b.Version(minor), lines))
}

func (b *builds) write(name string, data []byte) string {
	b.t.Helper()
	path := filepath.Join(b.dir, name)
	if err := os.WriteFile(path, data, 0o755); err != nil {
		b.t.Fatal(err)
	}
	return path
}

// runs checks that a host's process and its executable have the version with a minor number, and that nothing
// of an upgrade is left next to that.
func (b *builds) runs(h *host.Host, minor int) {
	b.t.Helper()
	running, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", h.PID()))
	left, _ := filepath.Glob(filepath.Join(h.Dir, ".skiff*"))
	if is := strings.Fields(h.Skiff("version"))[1]; is != b.Version(minor) || running != h.Binary || len(left) > 0 {
		b.t.Errorf("%s has %s and runs %s (%v), want %s; left: %v", h.NodeName, is, running, err, b.Version(minor), left)
	}
}
