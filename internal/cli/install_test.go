package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
)

// installArgs runs f with the context of `skiff install` and these arguments.
func installArgs(t *testing.T, f func(*cli.Context) error, args ...string) error {
	t.Helper()
	app := newApp(io.Discard, io.Discard)
	command := app.Command("install")
	command.Action = f
	return app.RunContext(t.Context(), flagsFirst(app, append([]string{"skiff", "install"}, args...)))
}

func TestInstallRole(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte("server: https://192.0.2.1:6443\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(t.TempDir(), "none")
	for _, tc := range []struct {
		args   string
		before *install.Record
		want   datadir.Role
		err    string
	}{
		{"--config " + empty, nil, datadir.Server, ""},
		{"--server https://192.0.2.1:6443", nil, datadir.Agent, ""},
		{"server --server https://192.0.2.1:6443", nil, datadir.Server, ""},
		{"--server https://192.0.2.1:6443 server", nil, datadir.Server, ""},
		{"agent", nil, datadir.Agent, ""},
		{"--config " + file, nil, datadir.Agent, ""},
		{"--config " + file, &install.Record{Role: datadir.Server}, datadir.Server, ""},
		{"--config " + empty, &install.Record{Role: datadir.Agent}, datadir.Agent, ""},
		{"witness", nil, "", `install: unknown service "witness", expected server or agent`},
		{"server agent", nil, "", "install: takes one argument"},
	} {
		err := installArgs(t, func(c *cli.Context) error {
			role, err := installRole(c, tc.before)
			if role != tc.want {
				t.Errorf("%s: %q, want %q", tc.args, role, tc.want)
			}
			return err
		}, strings.Fields(tc.args)...)
		if fmt.Sprint(err) != "<nil>" && tc.err == "" || tc.err != "" && !strings.Contains(fmt.Sprint(err), tc.err) {
			t.Errorf("%s: error %v, want %s", tc.args, err, tc.err)
		}
	}
}

// TestServiceSettings checks which settings are written, and how.
func TestServiceSettings(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("other.yaml", []byte("mtu: 1400\nprofiling: false\ntoken-file: t\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SKIFF_NODE_NAME", "box")
	t.Setenv("SKIFF_TLS_SAN", "")
	one := func(key, value string) install.Setting { return install.Setting{Key: key, Values: []string{value}} }
	for _, tc := range []struct {
		role datadir.Role
		args string
		want []install.Setting
		err  string
	}{
		{datadir.Server, "--no-start --bin-dir /x --data-dir data --backup-to s3://b/c --profiling --node-label a=b,c=d", []install.Setting{
			one("data-dir", filepath.Join(dir, "data")), one("node-name", "box"), {Key: "node-label", List: true, Values: []string{"a=b", "c=d"}},
			{Key: "profiling", Bool: true, Values: []string{"true"}}, one("backup-to", "s3://b/c"),
		}, ""},
		{datadir.Server, "--config other.yaml --mtu 1300", []install.Setting{
			one("token-file", filepath.Join(dir, "t")), one("node-name", "box"), one("mtu", "1300"), {Key: "profiling", Bool: true, Values: []string{"false"}},
		}, ""},
		{datadir.Agent, "--cluster-cidr 10.0.0.0/8", nil, "install: skiff agent has no flag --cluster-cidr"},
		{datadir.Server, "--node-api-address 127.0.0.1", nil, "install: skiff server has no flag --node-api-address"},
		{datadir.Server, "--recover", nil, "run `skiff server --recover` once"},
		{datadir.Server, "--config missing.yaml", nil, "missing.yaml: no such file"},
	} {
		err := installArgs(t, func(c *cli.Context) error {
			got, err := serviceSettings(c, tc.role)
			if err == nil && !reflect.DeepEqual(got, tc.want) {
				t.Errorf("%s:\n%+v, want\n%+v", tc.args, got, tc.want)
			}
			return err
		}, strings.Fields(tc.args)...)
		if err == nil != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("%s: error %v, want %s", tc.args, err, tc.err)
		}
	}
}

// TestPathFlags checks that all flags that name a file or a directory are known as such, because a
// service starts in another directory.
func TestPathFlags(t *testing.T) {
	names := regexp.MustCompile(`^(file|directory|kubeconfig of|where to store)`)
	for _, f := range serverFlags() {
		name, usage := f.Names()[0], f.(cli.DocGenerationFlag).GetUsage()
		if names.MatchString(usage) != isPathFlag(name) {
			t.Errorf("--%s, %q: isPathFlag is %v", name, usage, isPathFlag(name))
		}
	}
}

// TestInstallProgress shows two steps, on a terminal and elsewhere.
func TestInstallProgress(t *testing.T) {
	took := regexp.MustCompile(` +\d+ ms`)
	for terminal, want := range map[bool]string{
		false: "  copy T\n  note: read-only\n  start failed\n",
		true:  "  copy…\r\x1b[K  copy T\n  start…\r\x1b[K  start: store…\r\x1b[K  note: read-only\n  start…\r\x1b[K  start failed\n",
	} {
		var out bytes.Buffer
		p := &installProgress{out: &out, terminal: terminal}
		p.Begin("copy")(nil)
		done := p.Begin("start")
		p.Update("store")
		p.Note("read-only")
		done(io.EOF)
		got := regexp.MustCompile(` {3,}failed`).ReplaceAllString(took.ReplaceAllString(out.String(), " T"), " failed")
		if got != want {
			t.Errorf("terminal %v:\n%q, want\n%q", terminal, got, want)
		}
	}
}

// TestInstallLine checks the command for the next box after each way to install.
func TestInstallLine(t *testing.T) {
	const mirror = "http://192.0.2.1/m"
	for _, tc := range []struct{ url, mirror, user, role, want string }{
		{"https://example.com/install.sh", "", "", "agent", "curl -fsSL https://example.com/install.sh | SKIFF_TOKEN=x sh -s -"},
		{"https://example.com/install.sh", "", "kim", "server", "curl -fsSL https://example.com/install.sh | SKIFF_TOKEN=x sudo --preserve-env=SKIFF_TOKEN sh -s - server"},
		{"http://[::1]:8080/a/install.sh", mirror, "", "server", "curl -fsSL http://[::1]:8080/a/install.sh | SKIFF_TOKEN=x sh -s - server --mirror " + mirror},
		{"https://example.com/install.sh", "$(reboot)", "", "agent", "curl -fsSL https://example.com/install.sh | SKIFF_TOKEN=x sh -s -"},
		{"https://example.com/x;reboot", mirror, "", "agent", "SKIFF_TOKEN=x skiff install"},
		{"", "", "kim", "agent", "SKIFF_TOKEN=x sudo --preserve-env=SKIFF_TOKEN skiff install"},
	} {
		t.Setenv("SUDO_USER", tc.user)
		t.Setenv("INSTALL_SKIFF_URL", tc.url)
		t.Setenv("INSTALL_SKIFF_MIRROR", tc.mirror)
		if got, want := installLine(installSource(), tc.role, "https://a:6443", "x"), tc.want+" --server https://a:6443"; got != want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
	if got := installLine(install.Source{Script: "./install.sh"}, "agent", "https://a:6443", "x"); got != "SKIFF_TOKEN=x sudo --preserve-env=SKIFF_TOKEN ./install.sh --server https://a:6443" {
		t.Errorf("from an archive: %s", got)
	}
}

// TestBareExecutable checks that one is accepted, but not as if it were verified. The test's own is such an executable.
func TestBareExecutable(t *testing.T) {
	var out strings.Builder
	path, err := verifiedExecutable(&installProgress{out: &out})
	if err != nil || path == "" || !strings.Contains(out.String(), "verified no files") {
		t.Errorf("got %q, %v, and the output %q", path, err, &out)
	}
}
