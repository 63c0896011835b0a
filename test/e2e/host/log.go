package host

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"skiff/internal/kube/identity"
)

// shownLog is the number of bytes of its log that a failed test shows.
const shownLog = 8 << 10

func (h *Host) logFile() string { return filepath.Join(h.Dir, "log") }

// Log returns the logs of all servers and agents that have run on the host.
func (h *Host) Log() string {
	h.t.Helper()
	log, err := os.ReadFile(h.logFile())
	if err != nil && !os.IsNotExist(err) {
		h.t.Fatal(err)
	}
	return string(log)
}

// checkPermissions fails the test if a server has refused one of its own controllers, so that users do not have to
// find a gap in a role.
func (h *Host) checkPermissions() {
	h.t.Helper()
	for line := range strings.Lines(h.Log()) {
		if !h.RefusesControllers && strings.Contains(line, identity.RefusedMessage) {
			h.t.Errorf("%s: %s", h.Name, line)
		}
	}
}

// showCluster logs the objects in the cluster after a failed test.
func (h *Host) showCluster() {
	if !h.t.Failed() || h.process == nil || h.process.name != "skiff server" {
		return
	}
	r := h.Run("kubectl", "get", "pods,events", "--all-namespaces", "--request-timeout=10s")
	h.t.Logf("what runs on %s:\n%s%s", h.Name, r.Stdout, r.Stderr)
}

// showLog shows the end of the log after a failed test, and saves the complete log if `go test
// -artifacts` is set.
func (h *Host) showLog() {
	if !h.t.Failed() {
		return
	}
	log := []byte(h.Log())
	if len(log) == 0 {
		return
	}
	kept := filepath.Join(h.artifacts, h.Name+".log")
	if err := os.WriteFile(kept, log, 0o600); err != nil {
		h.t.Log(err)
	}
	if len(log) > shownLog {
		log = log[len(log)-shownLog:]
		log = log[bytes.IndexByte(log, '\n')+1:]
	}
	h.t.Logf("the end of the log of %s:\n%s", h.Name, log)
	h.showStuck()
}

// showStuck shows what a server or agent that did not stop in time was waiting for: the blocked
// goroutines, and those of its store and its controllers.
func (h *Host) showStuck() {
	all, err := os.ReadFile(filepath.Join(h.DataDir, "stuck.txt"))
	if err != nil {
		return // it has stopped
	}
	for one := range strings.SplitSeq(string(all), "\n\n") {
		if strings.Contains(one, "stopInTime.func") || strings.Contains(one, "cluster.(*Store)") || strings.Contains(one, "raft.(*Raft)") || strings.Contains(one, "server/controllers") {
			h.t.Logf("%s did not stop, because of:\n%s", h.Name, one)
		}
	}
}
