// Package vulncheck tests scripts/vulncheck against small databases.
package vulncheck

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// database returns the URL of a database with one entry, for all versions of Go before fixed.
func database(t *testing.T, id, fixed string) string {
	t.Helper()
	dir := t.TempDir()
	entry := fmt.Sprintf(`{"id": %q, "modified": "2026-01-01T00:00:00Z", "summary": "A test", "database_specific": {"url": "https://example.com"},
		"affected": [{"package": {"name": "stdlib", "ecosystem": "Go"}, "ecosystem_specific": {"imports": [{"path": "os"}]},
		"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": %q}]}]}]}`, id, fixed)
	if err := os.WriteFile(filepath.Join(dir, id+".json"), []byte(entry), 0o644); err != nil {
		t.Fatal(err)
	}
	return "file://" + dir
}

func TestScript(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// The name of the executable decides what is accepted.
	skiff := filepath.Join(t.TempDir(), "skiff")
	if err := os.Symlink(self, skiff); err != nil {
		t.Fatal(err)
	}
	// The script runs behind a proxy that does not answer, so it cannot download govulncheck.
	if out, err := exec.Command("go", "tool", "-n", "govulncheck").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const accepted = "GO-2026-5932"
	for name, tc := range map[string]struct {
		db, executable string
		code           int
		want           string
	}{
		"fixed":                {database(t, "GO-2026-0001", "1.1.0"), skiff, 0, "vulncheck: skiff: ok\n"},
		"vulnerable":           {database(t, "GO-2026-0001", "9.0.0"), skiff, 1, "vulncheck: skiff: failed: GO-2026-0001\n"},
		"accepted":             {database(t, accepted, "9.0.0"), skiff, 0, "vulncheck: skiff: ok, accepted: " + accepted},
		"accepted for another": {database(t, accepted, "9.0.0"), self, 1, "failed: " + accepted},
		"no executable":        {database(t, accepted, "1.1.0"), "missing", 1, "vulncheck: missing: failed: govulncheck ended with"},
		"empty database":       {"file://" + t.TempDir(), skiff, 1, "nothing was checked"},
		"no database":          {"http://127.0.0.1:1", skiff, 1, "nothing was checked"},
		"no internet":          {"", skiff, 0, "skipped govulncheck: nothing was checked"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command("../../vulncheck", tc.executable)
			cmd.Env = append(os.Environ(), "GOVULNDB="+tc.db, "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=", "no_proxy=")
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != tc.code || !strings.Contains(string(out), tc.want) {
				t.Errorf("%v, want exit status %d and %q in:\n%s", err, tc.code, tc.want, out)
			}
		})
	}
}
