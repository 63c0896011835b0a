package e2e

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"skiff/internal/cli/status"
	"skiff/test/e2e/host"
)

// TestStatus follows a server and an agent through their lives with `skiff status`, and checks what
// commands say that need the administrator's credentials.
func TestStatus(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	h, two := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	shows(t, h, status.ExitDown, "There is no server or agent on this box.")
	refuses(t, h, "there is no cluster on this box")
	h.Start()
	shows(t, h, status.ExitOK, "at "+h.URL(), "1 of 1 node ready", "Nothing is wrong.")
	two.StartAgent(h)
	shows(t, two, status.ExitOK, "of "+h.URL(), "node    two", "Nothing is wrong.")
	refuses(t, two, "this box is an agent of "+h.URL())

	h.Kubectl("run", "bad", "--image=skiff.test/none:v1", "--image-pull-policy=Never", `--overrides={"spec":{"nodeName":"two"}}`)
	for box, want := range map[*host.Host]string{
		h: "pod default/bad cannot get the image skiff.test/none:v1", two: "run on node two: skiff images import FILE",
	} {
		eventually(t, "the pod is reported on "+box.NodeName, func() error {
			if out := box.Run("skiff", "status").Stdout; !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		})
	}
	var report status.Report
	if r := h.Run("skiff", "status", "-o", "json"); r.Code != status.ExitProblems || json.Unmarshal([]byte(r.Stdout), &report) != nil || report.Cluster == nil || report.Cluster.ReadyNodes != 2 {
		t.Errorf("exit code %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}

	h.Stop()
	shows(t, h, status.ExitDown, "not running", "it was stopped")
	refuses(t, h, "the server on this box is not running: it was stopped")
	shows(t, two, status.ExitProblems, "ready for", "no server is responding")
}

// shows checks the exit code and the text of `skiff status`.
func shows(t *testing.T, h *host.Host, code int, want ...string) {
	t.Helper()
	r := h.Run("skiff", "status")
	for _, text := range want {
		if !strings.Contains(r.Stdout, text) {
			t.Errorf("status on %s does not show %q", h.NodeName, text)
		}
	}
	if r.Code != code || r.Stderr != "" || strings.Count(r.Stdout, "\n") > 14 || t.Failed() {
		t.Errorf("status on %s: exit code %d, want %d\n%s%s", h.NodeName, r.Code, code, r.Stdout, r.Stderr)
	}
}

// refuses checks that commands that need the administrator's credentials fail with one line.
func refuses(t *testing.T, h *host.Host, want string) {
	t.Helper()
	for _, args := range [][]string{{"kubectl", "get", "nodes"}, {"node", "list"}} {
		if r := h.Run("skiff", args...); r.Code != 1 || !strings.HasPrefix(r.Stderr, "skiff: "+want) || strings.Count(r.Stderr, "\n") != 1 {
			t.Errorf("skiff %s: exit code %d, %q, want %q", strings.Join(args, " "), r.Code, r.Stderr, want)
		}
	}
}
