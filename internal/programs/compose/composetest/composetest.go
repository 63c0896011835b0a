// Package composetest builds the converter for tests that have no embedded programs.
package composetest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Program returns the path of skiff-compose.
func Program(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "skiff-compose")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w", "-o", path, "skiff/internal/programs/compose")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the converter: %v\n%s", err, out)
	}
	return path
}
