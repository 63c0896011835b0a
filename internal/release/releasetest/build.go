package releasetest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Build makes executables of other versions that trust PublicKey. It overwrites the texts in a copy of a skiff
// from `make build`, which is much faster than linking.
type Build struct {
	t testing.TB
	// path is that skiff, and own its version.
	path, own string
}

// NewBuild returns a Build for the skiff at a path.
func NewBuild(t testing.TB, path string) Build {
	t.Helper()
	out, err := exec.Command(path, "version").Output()
	if err != nil {
		t.Fatal(err)
	}
	return Build{t, path, strings.Fields(string(out))[1]}
}

// Version returns a version with a minor number of one digit, which is as long as the original.
func (b Build) Version(minor int) string {
	v := fmt.Sprintf("v0.%d.1", minor)
	if missing := len(b.own) - len(v); missing > 1 {
		return v + "+" + strings.Repeat("t", missing-1)
	}
	return v + strings.Repeat("0", len(b.own)-len(v))
}

// Executable returns a skiff of Version(minor).
func (b Build) Executable(minor int) []byte {
	b.t.Helper()
	data, err := os.ReadFile(b.path)
	if err != nil {
		b.t.Fatal(err)
	}
	// The dashes are NO_KEY of the Makefile. Texts that the linker sets end with a zero.
	for old, patched := range map[string]string{"\x00" + strings.Repeat("-", len(PublicKey())): "\x00" + PublicKey(), b.own: b.Version(minor)} {
		parts := bytes.SplitAfter(data, []byte(old+"\x00"))
		if len(parts) == 1 {
			b.t.Fatalf("%s does not contain %q; build it with `make build`", b.path, old)
		}
		for _, part := range parts[:len(parts)-1] {
			copy(part[len(part)-len(old)-1:], patched)
		}
	}
	return data
}
