package security

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// TestUserCertificate follows the instructions in docs/guides/authentication.md to issue a certificate for
// a user, and to give them a namespace.
func TestUserCertificate(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/authentication.md")
	if err != nil {
		t.Fatal(err)
	}
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	script := fmt.Sprintf("set -e; cd %s; skiff() { %s \"$@\"; }; kubectl() { skiff kubectl \"$@\"; }\n", t.TempDir(), h.Binary)
	for _, block := range shellBlock.FindAllSubmatch(page, -1) {
		script += "(\n" + string(block[1]) + ")\n" // the administrator and the user do not share a shell
	}
	script = strings.ReplaceAll(script, "https://SERVER:6443", h.URL())
	script += "export KUBECONFIG=alice.yaml; kubectl auth whoami; kubectl get pods; kubectl -n team create configmap mine; kubectl get secrets"
	r := h.Finish(h.Command(t.Context(), "bash", "-c", script)) // the time limit of Run is for a single command
	if !regexp.MustCompile(`Username +alice\n`).MatchString(r.Stdout) || !strings.Contains(r.Stderr, "No resources found") || !strings.Contains(r.Stderr, `User "alice" cannot list resource "secrets"`) {
		t.Errorf("exit code %d\n%s\n%s", r.Code, r.Stdout, r.Stderr)
	}
}
