package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"skiff/test/image"
)

// BoxImage is an image with busybox, all its applets, and probe.
const BoxImage = "skiff.test/box:v1"

// ImportBox imports BoxImage into the host's server, also with additional tags.
func (h *Host) ImportBox(tags ...string) {
	h.t.Helper()
	for _, name := range append([]string{BoxImage}, tags...) {
		h.Import(WriteArchive(h.t, h.Dir, name))
	}
}

// WriteArchive writes the archive of BoxImage, with the given image name, to a directory.
func WriteArchive(t testing.TB, dir, name string) string {
	t.Helper()
	return WriteVariant(t, dir, image.Image{Name: name})
}

// WriteVariant is like WriteArchive for an image with other settings. Its files replace those of BoxImage with the same names.
func WriteVariant(t testing.TB, dir string, variant image.Image) string {
	t.Helper()
	files, err := BoxFiles()
	if err != nil {
		t.Fatal(err)
	}
	variant.Arch, variant.Cmd, variant.Files = runtime.GOARCH, []string{"sh"}, slices.Concat(files, variant.Files)
	archive, err := variant.Archive()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, strings.NewReplacer("/", "-", ":", "-").Replace(variant.Name)+".tar")
	if err := os.WriteFile(path, archive, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// BoxFiles returns the files in BoxImage's layer, which are built once.
var BoxFiles = sync.OnceValues(func() ([]image.File, error) {
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		return nil, fmt.Errorf("tests need Debian's busybox-static, run scripts/deps: %w", err)
	}
	applets, err := exec.Command("/bin/busybox", "--list").Output()
	if err != nil {
		return nil, fmt.Errorf("list busybox's applets: %w", err)
	}
	probe, err := BuildProgram("skiff/test/e2e/probe")
	if err != nil {
		return nil, err
	}
	files := []image.File{
		{Name: "bin/"}, {Name: "etc/"}, {Name: "var/"}, {Name: "tmp/", Mode: 0o1777},
		{Name: "etc/passwd", Data: []byte("root:x:0:0:root:/:/bin/sh\n")},
		{Name: "bin/busybox", Mode: 0o755, Data: busybox},
		{Name: "bin/probe", Mode: 0o755, Data: probe},
	}
	for a := range strings.FieldsSeq(string(applets)) {
		if a != "busybox" {
			files = append(files, image.File{Name: "bin/" + a, Link: "busybox"})
		}
	}
	return files, nil
})

// BuildProgram compiles a program in this module and returns the executable. On machines without Go,
// $SKIFF_TEST_PROGRAMS is a directory with the programs.
func BuildProgram(pkg string) ([]byte, error) {
	if dir := os.Getenv("SKIFF_TEST_PROGRAMS"); dir != "" {
		return os.ReadFile(filepath.Join(dir, filepath.Base(pkg)))
	}
	dir, err := os.MkdirTemp("", "e2e-build-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	out := filepath.Join(dir, "program")
	cmd := exec.Command("go", "build", "-ldflags", "-s -w", "-o", out, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if message, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build %s: %w\n%s", pkg, err, message)
	}
	return os.ReadFile(out)
}
