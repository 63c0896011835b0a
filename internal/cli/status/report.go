package status

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/printable"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
	"skiff/internal/texts"
)

// Report is what `skiff status` shows.
type Report struct {
	// Role is "" if there is neither a server nor an agent on this box.
	Role datadir.Role `json:"role,omitempty"`
	// Phase is "" if the process has not published it.
	Phase runstate.Phase `json:"phase,omitempty"`
	// Running is set if the server or agent runs, even if it is not ready.
	Running bool   `json:"running"`
	Version string `json:"version,omitempty"`
	// Since is when Phase began.
	Since   time.Time `json:"since,omitzero"`
	DataDir string    `json:"dataDir"`
	// URL is the URL of the API, Node the name of this box's node.
	URL  string `json:"url,omitempty"`
	Node string `json:"node,omitempty"`
	// Dashboard is the URL of a server's dashboard.
	Dashboard string `json:"dashboard,omitempty"`
	// Witness is set for a server that only votes.
	Witness bool `json:"witness,omitempty"`
	// Cluster is nil if this box cannot ask a server about it.
	Cluster *health.Summary `json:"cluster,omitempty"`
	// Unknown is set if the state of nodes and applications is not known.
	Unknown bool `json:"unknown,omitempty"`
	// Problems are sorted by importance.
	Problems []health.Problem `json:"problems"`
	// ToMove are the boxes that still run k3s. Only root sees them, because the lines have tokens.
	ToMove []handover.Line `json:"toMove,omitempty"`
	// All makes Write show all of them in full.
	All bool `json:"-"`

	// step is the last completed step of a start.
	step string
	// hidden is set if only root may know whether there is a server or agent.
	hidden bool
	// unchecked says why the cluster cannot be asked.
	unchecked string
	// remote is set if the cluster is elsewhere.
	remote bool
	// superseded is set if another half of the cluster has superseded this server's.
	superseded bool
}

// Exit codes of `skiff status`. The last two are those that the Linux Standard Base defines for the
// status of services.
const (
	ExitOK       = 0
	ExitProblems = 1
	ExitDown     = 3
	ExitUnknown  = 4
)

// ExitCode returns the exit code for scripts.
func (r *Report) ExitCode() int {
	switch {
	case r.Running && r.Phase != runstate.Ready && r.Phase != "", !r.Running && r.Role != "":
		return ExitDown
	case r.hidden && !r.remote:
		return ExitUnknown
	case r.Role == "" && r.Cluster == nil:
		return ExitDown
	case len(r.Problems) > 0:
		return ExitProblems
	}
	return ExitOK
}

// WriteJSON writes the report for programs.
func (r *Report) WriteJSON(w io.Writer) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(r)
}

// maxProblems is the maximum number of problems in the text, which is for a quick look.
const maxProblems = 4

// Write writes the report for people.
func (r *Report) Write(w io.Writer, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	switch {
	case r.Witness:
		fmt.Fprintf(table, "witness\t%s\n", r.process(now))
	case r.Role != "":
		fmt.Fprintf(table, "%s\t%s\n", r.Role, r.process(now))
	case !r.hidden && r.Cluster == nil:
		fmt.Fprintln(w, "There is no server or agent on this box.")
	}
	switch {
	case r.Node != "" && r.Role == datadir.Agent && r.Cluster != nil:
		fmt.Fprintf(table, "node\t%s, %s\n", r.Node, count(r.Cluster.Pods, "pod"))
	case r.Node != "" && r.Running:
		fmt.Fprintf(table, "node\t%s\n", r.Node)
	}
	if r.Cluster != nil && r.Cluster.Servers > 0 {
		fmt.Fprintf(table, "cluster\t%s\n", r.summary())
		if r.Cluster.Backups != "" {
			fmt.Fprintf(table, "backups\t%s\n", printable.Text(r.Cluster.Backups))
		}
		if n := r.Cluster.TrashedVolumes; n > 0 {
			fmt.Fprintf(table, "trash\t%s, %s: skiff volume list --deleted\n", count(n, "volume"), printable.Bytes(r.Cluster.TrashBytes))
		}
		if r.Dashboard != "" {
			fmt.Fprintf(table, "browser\t%s\n", r.Dashboard)
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if len(r.Problems) == 0 {
		verdict := "Nothing is wrong."
		if r.ExitCode() != ExitOK {
			verdict = "It is not ready, so the cluster was not checked."
		} else if r.unchecked != "" {
			verdict = "The cluster was not checked: " + r.unchecked + "."
		}
		_, err := fmt.Fprintln(w, "\n"+verdict)
		return err
	}
	if !r.hidden {
		fmt.Fprintln(w)
	}
	return r.writeProblems(w, now)
}

// writeProblems writes each problem above what to do about it, because both can be long.
func (r *Report) writeProblems(w io.Writer, now time.Time) error {
	var text strings.Builder
	text.WriteString(count(len(r.Problems), "problem") + ":\n")
	for i, p := range r.Problems {
		if i == maxProblems && !r.All {
			text.WriteString(fmt.Sprintf("  and %d more: skiff status --all\n", len(r.Problems)-i))
			break
		}
		text.WriteString(r.describe(p, "  "))
		if !p.Since.IsZero() {
			text.WriteString(fmt.Sprintf("    (%s, %s, for %s%s)\n", p.Name, p.Severity, duration.HumanDuration(max(now.Sub(p.Since), 0)), extent(p)))
		}
		for _, s := range p.Symptoms {
			text.WriteString(r.describe(s, "    - "))
		}
	}
	_, err := io.WriteString(w, printable.Text(text.String()+handover.FormatLines(r.ToMove)))
	return err
}

func (r *Report) describe(p health.Problem, indent string) string {
	// Errors begin with what failed, and end with the cause.
	if runes := []rune(p.Detail); len(runes) > 240 && !r.All {
		p.Detail = string(runes[:60]) + "…" + string(runes[len(runes)-179:])
	}
	if p.Detail != "" {
		p.Cause += ": " + p.Detail
	}
	return fmt.Sprintf("%s%s\n%*s  %s\n", indent, p.Cause, len(indent), "", p.Advice)
}

func extent(p health.Problem) (text string) {
	if p.Pods > 1 {
		text = ", " + count(p.Pods, "pod")
	}
	if len(p.Applications) > 0 {
		text += "; affects " + texts.Some(p.Applications, 5)
	}
	return text
}

// process describes the process in one line.
func (r *Report) process(now time.Time) string {
	text := ""
	if r.Version != "" {
		text = r.Version + ", "
	}
	took := ""
	if !r.Since.IsZero() && !r.Since.After(now) {
		took = " for " + duration.HumanDuration(now.Sub(r.Since))
	}
	switch {
	case !r.Running:
		return text + "not running" + took
	case r.Phase == "":
		return text + "running"
	}
	text += string(r.Phase) + took
	if r.Phase == runstate.Starting && r.step != "" {
		return text + "; last step: " + r.step
	}
	if r.URL == "" {
		return text
	}
	if r.Role == datadir.Agent {
		return text + ", of " + r.URL
	}
	return text + ", at " + r.URL
}

// count returns a number of things.
func count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return strconv.Itoa(n) + " " + thing
}

func (r *Report) summary() string {
	c := r.Cluster
	text := fmt.Sprintf("%d of %s ready, %s", c.ReadyNodes, count(c.Nodes, "node"), count(c.Pods, "pod"))
	if r.Unknown {
		text = "state of " + count(c.Nodes, "node") + " and their pods unknown"
	}
	if c.Servers > 1 {
		text += fmt.Sprintf(", %d of %d servers reachable", c.ReachableServers, c.Servers)
		if c.Leader != "" {
			text += " (leader: " + c.Leader + ")"
		}
		if c.Servers == 2 && !c.Etcd { // people add the second one so that one may fail
			text += "; quorum needs both"
		}
	}
	return text
}
