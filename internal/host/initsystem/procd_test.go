package initsystem

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
)

// TestProcdScript runs the service's script with functions that print what OpenWrt's would tell procd.
func TestProcdScript(t *testing.T) {
	const functions = `
		procd_open_instance() { :; }
		procd_close_instance() { :; }
		procd_set_param() { printf '<%s> ' "$@"; echo; }
	`
	settings := filepath.Join(t.TempDir(), "skiff")
	run := func(initscript string) string {
		t.Helper()
		script := procd{}.Definition(Service{Role: datadir.Agent, Program: "/opt/bin/skiff"}).Files[0].Content
		text := strings.ReplaceAll(string(script), "/etc/default/skiff", settings)
		out, err := exec.Command("sh", "-euc", functions+"initscript="+initscript+"\n"+text+"\nstart_service").CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	// procd names the log's lines after the first word.
	if got := run("/etc/rc.d/S99skiff-agent"); !strings.Contains(got, "<command> </opt/bin/skiff> <agent> \n") || strings.Contains(got, "<env>") {
		t.Errorf("an agent without settings:\n%s", got)
	}
	text := "# a proxy\nHTTPS_PROXY=\"http://proxy.example:3128/it's\"\nexport NO_PROXY=localhost,$HOME\n"
	if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", "/root")
	if got := run("/etc/init.d/skiff"); !strings.Contains(got, "<command> </opt/bin/skiff> <server> \n<env> <HTTPS_PROXY=http://proxy.example:3128/it's> <NO_PROXY=localhost,/root> \n") {
		t.Errorf("a server with settings:\n%s", got)
	}
}
