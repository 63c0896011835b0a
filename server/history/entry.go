// Package history remembers what has happened in a cluster, and what its nodes and workloads have used, for thirty days.
// Both are in the store, encrypted like Secrets, so they survive the loss of a server and are part of its backups.
//
// It is no audit log: it has a budget, and leaves out what exceeds it. See docs/internals/adr/0071-history-is-in-the-store.md.
package history

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"skiff/internal/protocol/health"
)

// prefix is below encryption.FilesPrefix, because entries have the last lines of logs.
const prefix = "skiff.internal/files/history/"

// Entry is something that has happened.
type Entry struct {
	Time time.Time `json:"time"`
	// Type is one word, such as Boot, Rollout or Crash.
	Type string `json:"type"`
	// Object is zero for the cluster itself. Application is a name in its namespace.
	Object      health.Object `json:"object,omitzero"`
	Application string        `json:"application,omitempty"`
	// Affects has the first applications that a problem of the cluster affects, as NAMESPACE/NAME.
	Affects []string `json:"affects,omitempty"`
	// Text is one line, and User who has ordered it.
	Text     string          `json:"text"`
	User     string          `json:"user,omitempty"`
	Severity health.Severity `json:"severity,omitempty"`
	// Pod is the one that has crashed, and Log has the last lines of its container.
	Pod string `json:"pod,omitempty"`
	Log string `json:"log,omitempty"`

	// logs is where Log is yet to be read.
	logs struct{ node, path string }
	// payer is the account whose budget pays for it, if that is not its own. Tenants and nodes can make any number of entries.
	payer string
}

// account returns whose share of the history has the entry: a namespace's, a node's, that of volumes, or with "" the cluster's.
func (e *Entry) account() string {
	if e.Object.Namespace == "" && e.Object.Kind == "Node" {
		return nodeAccount(e.Object.Name)
	}
	if e.Object.Namespace == "" && e.Object.Kind == "PersistentVolume" {
		return "volumes."
	}
	return e.Object.Namespace
}

func nodeAccount(name string) string { return "node." + name }

func isNamespace(account string) bool { return account != "" && !strings.Contains(account, ".") }

// Start returns the entry for a new process of a server or agent. before is zero for its first one.
func Start(name string, before, box health.Box) Entry {
	e := Entry{Type: "Start", Object: health.Node(name), Text: fmt.Sprintf("Skiff %s started on %s", box.Version, name)}
	if age := time.Since(box.Started); age > 0 && age < 24*time.Hour { // it may have waited for a quorum; its clock may be wrong
		e.Time = box.Started
	}
	switch {
	case box.Booted && box.Unclean:
		e.Type, e.Severity, e.Text = "Boot", health.Warning, name+" booted after a power cut or a crash of the system"
	case box.Booted && before.Version != "":
		e.Type, e.Text = "Boot", name+" booted after an orderly shutdown"
	case box.Unclean:
		e.Severity, e.Text = health.Warning, e.Text+", after it had crashed or been killed"
	}
	if before.Version != "" && before.Version != box.Version {
		e.Type, e.Text = "Upgrade", fmt.Sprintf("%s; it had %s before", e.Text, before.Version)
	}
	return e
}

// Found returns the entry for a problem that lasts.
func Found(p health.Problem) Entry {
	e := Entry{Type: "Problem", Object: p.Subject, Text: p.Name + ": " + p.Cause, Severity: p.Severity}
	if len(p.Applications) == 1 && path.Dir(p.Applications[0]) == p.Subject.Namespace {
		e.Application = path.Base(p.Applications[0])
	} else if p.Subject.Namespace == "" {
		e.Affects = slices.Clone(p.Applications[:min(len(p.Applications), 20)])
	}
	return e
}

// Solved returns the entry for the end of a problem.
func Solved(p health.Problem) Entry {
	e := Found(p)
	e.Type, e.Severity = "Resolved", ""
	return e
}
