package cli_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/cli"
)

const refused = `forbidden: User "alice" cannot get this path`

// refusing starts a server that refuses all requests, and returns a data directory and a kubeconfig
// for it.
func refusing(t *testing.T) (dir, kubeconfig string) {
	t.Helper()
	return answering(t, http.StatusForbidden, fmt.Sprintf(`{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,"message":%q}`, refused))
}

// answering is like refusing, for any answer in JSON.
func answering(t *testing.T, code int, body string) (dir, kubeconfig string) {
	t.Helper()
	return serving(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	})
}

// serving is like refusing, for any handler.
func serving(t *testing.T, handler http.HandlerFunc) (dir, kubeconfig string) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	dir = t.TempDir()
	kubeconfig = filepath.Join(dir, "kubeconfig.yaml")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [{name: it, cluster: {server: %q}}]\ncontexts: [{name: it, context: {cluster: it}}]\ncurrent-context: it\n", server.URL)
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SKIFF_CONFIG", os.DevNull)
	t.Setenv("SKIFF_DATA_DIR", dir)
	return dir, kubeconfig
}

// TestRefused checks that commands for administrators show the server's reason for refusing them.
func TestRefused(t *testing.T) {
	dir, kubeconfig := refusing(t)
	for _, command := range []string{
		"node list", "node remove a", "secrets status", "secrets rotate", "secrets key", "certificate status", "certificate rotate-ca",
		"token list", "token create", "token create --role server", "backup save " + filepath.Join(dir, "backup"),
	} {
		fields := strings.Fields(command)
		args := append([]string{"skiff", fields[0], fields[1], "--kubeconfig", kubeconfig}, fields[2:]...)
		var out, errs bytes.Buffer
		if code := cli.Main(t.Context(), args, &out, &errs); code != 1 || !strings.Contains(errs.String(), refused) {
			t.Errorf("%s: exit code %d, %s%s", command, code, &out, &errs)
		}
	}
}

// TestBenchmarkNeedsServer checks that skiff check --cis does not report controls as passed on a box
// without a server, or with credentials that may not see its settings.
func TestBenchmarkNeedsServer(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir, kubeconfig := refusing(t)
	for marker, want := range map[string]string{
		"":                             "SKIFF_DATA_DIR: " + dir + " does not belong to a server",
		`{"format":1,"role":"agent"}`:  "SKIFF_DATA_DIR: " + dir + " does not belong to a server",
		`{"format":1,"role":"server"}`: "check --cis: get the server's settings: " + refused,
	} {
		if err := os.WriteFile(filepath.Join(dir, "version"), []byte(marker), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errs bytes.Buffer
		if code := cli.Main(t.Context(), []string{"skiff", "check", "--cis", "--kubeconfig", kubeconfig}, &out, &errs); code != 1 || !strings.Contains(errs.String(), want) || out.Len() > 0 {
			t.Errorf("%s: exit code %d, %s%s", marker, code, &out, &errs)
		}
	}
}
