package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// refused checks that a server did not start: it prints one line that matches message to standard
// error, and exits with code 1, or 2 if the user's input is invalid.
func refused(t *testing.T, r host.Result, code int, message string) {
	t.Helper()
	var said []string
	for line := range strings.Lines(r.Stderr) {
		if !strings.HasPrefix(line, "time=") { // not a log message
			said = append(said, strings.TrimSpace(line))
		}
	}
	if r.Code != code || len(said) != 1 || !regexp.MustCompile(message).MatchString(said[0]) {
		t.Errorf("exit code %d, want %d; message %q, want one line that matches %q\n%s", r.Code, code, said, message, r.Stderr)
	}
}

// TestUsage tests mistyped commands, flags and keys.
func TestUsage(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	config := filepath.Join(h.Dir, "mistyped.yaml")
	write(t, config, "data-dirr: /x\n")
	for _, tc := range []struct{ args, message string }{
		{"server --data-dirr x", `^skiff: unknown flag --data-dirr, did you mean --data-dir\?`},
		{"sever", `^skiff: unknown command "sever", did you mean "?server"?\?`},
		{"server --config " + config, `^skiff: ` + config + `: unknown key "data-dirr", did you mean "?data-dir"?\?$`},
		{"server --cluster-cidr 10.42.0.0/33", `^skiff: cluster-cidr: invalid address range "10.42.0.0/33"`},
		{"server --disable dnss", `^skiff: disable: unknown component "dnss"`},
		{"server --https-port 0", `^skiff: https-port: invalid port "0"`},
	} {
		refused(t, h.Run("skiff", strings.Fields(tc.args)...), 2, tc.message)
	}
	if _, err := os.Stat(h.DataDir); !os.IsNotExist(err) {
		t.Errorf("a mistyped command created %s, or: %v", h.DataDir, err)
	}
}

// TestTaken starts a second server next to a running one. `skiff check` detects that.
func TestTaken(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	if r := h.Run("skiff", "check"); r.Code != 0 {
		t.Errorf("check fails on a box that can run a server: code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	h.Start()
	if r := h.Run("skiff", "check"); r.Code != 0 || !strings.Contains(r.Stdout, "6443 is used by this data directory's skiff") {
		t.Errorf("check of the directory that a server runs from: code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	other := filepath.Join(h.Dir, "other")
	if r := h.Run("skiff", "check", "--data-dir", other); r.Code != 1 || !strings.Contains(r.Stdout, "6443 is in use by skiff (process ") {
		t.Errorf("check while another server has the port: code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	refused(t, h.Run("skiff", "server", "--data-dir", other, "--write-kubeconfig", other+".yaml"), 1,
		`^skiff: https-port: cannot listen on 0\.0\.0\.0:6443, stop the process that uses the port \(ss -tlnp\), or choose another port: .*address already in use$`)
	refused(t, h.Run("skiff", "server", "--https-port", "7443"), 1,
		`^skiff: .*: data-dir: `+h.DataDir+` is in use by process \d+ \(skiff server\): stop it, or choose another directory$`)
	refused(t, h.Run("skiff", "server", "--data-dir", other, "--write-kubeconfig", other+".yaml", "--https-port", "7443"), 1,
		`^skiff: process \d+, another skiff, runs a node in this box's network: stop it, or run this one in its own network namespace$`)
	h.Skiff("uninstall", "--yes", "--data-dir", other)
	if r := h.Run("busybox", "nslookup", "kubernetes.default.svc.cluster.local", "10.43.0.10"); r.Code != 0 {
		t.Errorf("the first server's DNS after the second one was uninstalled: %s%s", r.Stdout, r.Stderr)
	}
	if out := h.Kubectl("get", "nodes", "--no-headers"); !strings.Contains(out, " Ready ") {
		t.Errorf("the first server's node: %q", out)
	}
}

// TestNotRoot runs commands as an unprivileged user.
func TestNotRoot(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	binary := readableCopy(t, h.Binary)
	config := os.DevNull
	run := func(args ...string) host.Result {
		t.Helper()
		cmd := h.Command(t.Context(), "setpriv", append([]string{"--reuid=65534", "--regid=65534", "--clear-groups", binary}, args...)...)
		cmd.Dir = "/"
		cmd.Env = append(cmd.Env, "SKIFF_CONFIG="+config, "HOME="+filepath.Dir(binary)+"/home")
		return h.Finish(cmd)
	}
	refused(t, run("server"), 1, `^skiff: skiff server needs root, .*; run it with sudo$`)
	refused(t, run("uninstall", "--yes", "--data-dir", h.DataDir), 1, `^skiff: skiff uninstall needs root`)
	refused(t, run("images", "list", "--data-dir", h.DataDir), 1, `^skiff: images list: only root can manage images, run this command with sudo: open .*: permission denied$`)
	if r := run("kubectl", "version", "--client"); r.Code != 0 || !strings.Contains(r.Stdout, "v1.37.4") {
		t.Errorf("kubectl without root: code %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	if r := run("check", "--data-dir", h.DataDir); r.Code != 1 || !strings.Contains(r.Stdout, "root") {
		t.Errorf("check without root: code %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	// A configuration that only root can read may name another data directory.
	config = filepath.Join(filepath.Dir(binary), "config.yaml")
	if err := os.WriteFile(config, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if r := run("status", "--data-dir", config+".d"); r.Code != 4 || strings.Contains(r.Stdout, "no server") {
		t.Errorf("status with an unreadable configuration: code %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	h.Kubectl("get", "nodes")
}

// readableCopy copies the executable to a world-writable directory, where every user can run it.
func readableCopy(t *testing.T, binary string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e-user-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	data, err := os.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "skiff")
	if err := os.WriteFile(path, data, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}
