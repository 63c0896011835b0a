package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	binDir := t.TempDir()
	if err := os.WriteFile(filepath.Join(binDir, "embedded"), []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		command string
		mode    os.FileMode
		want    string
	}{
		{`test "$1" = features`, 0o755, ""},
		{"embedded", 0o755, ""}, // as NVIDIA's calls runc
		{"exit 1", 0o755, "does not support version 1.1"},
		{"exit 0", 0o777, "other users can change"},
	} {
		path := filepath.Join(t.TempDir(), "crun")
		if err := errors.Join(os.WriteFile(path, []byte("#!/bin/sh\n"+tc.command+"\n"), 0o755), os.Chmod(path, tc.mode)); err != nil {
			t.Fatal(err)
		}
		err := (InstalledRuntime{Path: path}).check(t.Context(), binDir)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("a runtime that runs %q, mode %v: %v, want %q", tc.command, tc.mode, err, tc.want)
		}
	}
}

func TestFindRuntimes(t *testing.T) {
	first, second := t.TempDir(), t.TempDir()
	for path, mode := range map[string]os.FileMode{
		filepath.Join(first, "crun"):                      0o644, // not executable
		filepath.Join(second, "crun"):                     0o755,
		filepath.Join(first, "containerd-shim-runsc-v1"):  0o755,
		filepath.Join(second, "containerd-shim-runsc-v1"): 0o755,
		filepath.Join(second, "toaster"):                  0o755,
	} {
		if err := os.WriteFile(path, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	found := findRuntimes([]string{"", ".", "/nowhere", first, second})
	if len(found) != 2 || found[0].Path != filepath.Join(second, "crun") || found[1].Path != filepath.Join(first, "containerd-shim-runsc-v1") {
		t.Errorf("found %+v", found)
	}
	c := &Config{Shim: "/shim", Runtimes: found, State: "/state"}
	runtimes, _ := criRuntime(c, false)["containerd"].(table)["runtimes"].(table)
	crun, runsc := runtimes["crun"].(table), runtimes["runsc"].(table)
	if crun["runtime_path"] != "/shim" || crun["options"].(table)["BinaryName"] != found[0].Path || crun["options"].(table)["Root"] != "/state/crun" {
		t.Errorf("crun is configured as %v", crun)
	}
	if runsc["runtime_type"] != "io.containerd.runsc.v1" || runsc["runtime_path"] != found[1].Path {
		t.Errorf("runsc is configured as %v", runsc)
	}
	if runtimes["runc"] == nil {
		t.Error("runc is gone")
	}
}
