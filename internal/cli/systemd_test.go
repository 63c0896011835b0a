package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const units = "../../scripts/systemd/"

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestUnitIsDocumented checks that the page shows the server's unit, and the lines in which the
// agent's differs.
func TestUnitIsDocumented(t *testing.T) {
	page, server := readText(t, "../../docs/operations/systemd.md"), readText(t, units+"skiff.service")
	var others strings.Builder
	agent := strings.Split(readText(t, units+"skiff-agent.service"), "\n")
	for i, line := range strings.Split(server, "\n") {
		if i >= len(agent) {
			t.Fatal("the agent's unit has fewer lines than the server's")
		}
		if line != agent[i] {
			others.WriteString(agent[i] + "\n")
		}
	}
	for name, text := range map[string]string{
		"skiff.service": server, "skiff-agent.service's own lines": others.String(), "control-plane.conf": readText(t, units+"control-plane.conf"),
	} {
		if !strings.Contains(page, "```ini\n"+text+"```\n") {
			t.Errorf("docs/operations/systemd.md does not show %s", name)
		}
	}
}

// TestUnit verifies the units with systemd.
func TestUnit(t *testing.T) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip(err)
	}
	for _, files := range [][]string{{"skiff.service"}, {"skiff-agent.service"}, {"skiff.service", "control-plane.conf"}} {
		dir := t.TempDir()
		path := filepath.Join(dir, files[0])
		for i, name := range files {
			to := path
			if i > 0 {
				to = filepath.Join(path+".d", name)
			}
			if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
				t.Fatal(err)
			}
			text := strings.ReplaceAll(readText(t, units+name), "/usr/local/bin/skiff", "/bin/true")
			if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		verify := exec.Command(analyze, "verify", path)
		verify.Env = append(os.Environ(), "SYSTEMD_UNIT_PATH="+dir+":") // where it finds what belongs to the unit
		if out, err := verify.CombinedOutput(); err != nil || strings.Contains(string(out), dir) {
			t.Errorf("systemd-analyze verify: %v\n%s", err, out)
		}
	}
}
