// Package check checks whether a box can run Skiff, without changing anything.
package check

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"text/tabwriter"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/migrate/move"
	"skiff/internal/printable"
	"skiff/proxy/overlay"
)

// Verdict is the outcome of a check.
type Verdict string

const (
	// OK means that there is nothing to do.
	OK Verdict = "ok"
	// Warn means that Skiff runs, but something does not work fully.
	Warn Verdict = "warn"
	// Fail means that Skiff cannot run.
	Fail Verdict = "FAIL"
)

// Result is the outcome of a check.
type Result struct {
	Verdict Verdict
	// Found describes what the check found, such as "6.18.44" or "overlay, bridge".
	Found string
	// Do says how to fix a problem; "" if there is nothing to do.
	Do string
}

func ok(format string, args ...any) Result {
	return Result{OK, printable.Text(fmt.Sprintf(format, args...)), ""}
}

func warn(found, do string) Result { return Result{Warn, printable.Text(found), printable.Text(do)} }

func fail(found, do string) Result { return Result{Fail, printable.Text(found), printable.Text(do)} }

// Check is a single check.
type Check struct {
	Name string
	Look func(context.Context) Result
}

// Run runs all checks and writes a table of the results to w. It reports whether
// none of them failed.
func Run(ctx context.Context, w io.Writer, checks []Check) bool {
	fit := true
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "CHECK\tRESULT\tFOUND\tWHAT TO DO")
	for _, c := range checks {
		r := c.Look(ctx)
		fit = fit && r.Verdict != Fail
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", c.Name, r.Verdict, r.Found, r.Do)
	}
	table.Flush()
	return fit
}

// Problem is a result that is not OK.
type Problem struct {
	Name string
	Result
}

func (p Problem) String() string { return p.Name + ": " + p.Found + "; " + p.Do }

// Problems runs all checks concurrently, and returns those with a problem in their order.
func Problems(ctx context.Context, checks []Check) (problems []Problem) {
	results := make([]Result, len(checks))
	var wg sync.WaitGroup
	for i, c := range checks {
		wg.Go(func() { results[i] = c.Look(ctx) })
	}
	wg.Wait()
	for i, r := range results {
		if r.Verdict != OK {
			problems = append(problems, Problem{checks[i].Name, r})
		}
	}
	return problems
}

// Box describes the planned server or agent.
type Box struct {
	DataDir string
	Role    datadir.Role
	// Ports are the TCP ports to listen on.
	Ports []Port
	// Node is set if the box will run pods, DNS if it will serve the cluster's DNS.
	Node, DNS bool
	// VolumeDirs are directories for volumes on other disks.
	VolumeDirs []string
	// RuntimeEndpoint is the socket of another container runtime, "" for the embedded one.
	RuntimeEndpoint string
	// Reserved, if not nil, returns why the box cannot keep the reserved resources free.
	Reserved func() error
	// Service is set if skiff will start whenever the box boots. Then there must be no other cluster's
	// node on the box, even if it does not run now.
	Service bool
	// Overlay is the mode of the overlay network.
	Overlay overlay.Mode
	// Ranges maps flags to the address ranges of pods and services that they set; nil if only the
	// server knows them.
	Ranges map[string][]netip.Prefix
	// Built is the build time of this skiff. If the system clock is earlier, it is wrong.
	Built time.Time
	// Address returns the address at which others reach the box.
	Address func() (netip.Addr, error)
	// Interface is the link that the address must be on; "" means any.
	Interface string
	// Own maps flags to the addresses that they set, and that the box must have. Flags are named with
	// the place where they are set.
	Own map[string][]netip.Addr
	// Server verifies the server that an agent will join, and describes how far this box's clock is
	// off. It is nil for a server.
	Server func(context.Context) (off string, err error)
	// Joined is set for a node that can start without its server.
	Joined bool
}

// Port is a port to listen on.
type Port struct {
	At netip.AddrPort
	// Or is an alternative to stopping the process that uses the port.
	Or string
}

// All returns the checks for a box, in the order of the table.
func All(b Box) []Check {
	checks := []Check{
		{"root", root},
		{"kernel", kernel},
		{"memory", memory},
		{"clock", b.clock},
		{"data directory", b.dataDir},
		{"file system", b.fileSystem},
		{"address", b.address},
		{"ports", b.ports},
		{"other clusters", b.others},
	}
	if move.Exists(move.Dir) {
		checks = append(checks, Check{"migration", b.migration})
	}
	if b.Ranges != nil {
		checks = append(checks, Check{"address ranges", b.ranges})
	}
	if b.Server != nil {
		checks = append(checks, Check{"server", b.server})
	}
	if !b.Node {
		return checks
	}
	checks = append(checks, Check{"volume directories", b.volumeDirs})
	if b.RuntimeEndpoint != "" {
		checks = append(checks, Check{"container runtime", b.runtime})
	}
	if b.Reserved != nil {
		checks = append(checks, Check{"reserved resources", b.reserved})
	}
	return append(checks, []Check{
		{"registries", b.registries},
		{"cgroups", cgroups},
		{"mounts", mounts},
		{"capabilities", capabilities},
		{"kernel features", features},
		{"overlay network", b.overlay},
		{"nftables", nftables},
		{"firewall", firewalls},
	}...)
}
