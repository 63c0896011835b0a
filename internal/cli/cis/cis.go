// Package cis checks a running cluster against the CIS Kubernetes Benchmark, version 1.12. The
// benchmark is about upstream's programs; each control here checks the equivalent in Skiff.
// Controls connect without credentials, send writes as dry runs, offer weak ciphers, and read file
// modes.
//
//	results := cis.Run(ctx, &cis.Target{...})
//	cis.Print(os.Stdout, results)
//
// Nothing is changed. Controls about the use of a cluster are reported as warnings for its users to
// judge.
package cis

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Version is the version of the benchmark.
const Version = "1.12"

// Status is the result of a control.
type Status string

const (
	// Pass means that there is nothing to do.
	Pass Status = "PASS"
	// Fail means that the benchmark's recommendation is not followed.
	Fail Status = "FAIL"
	// Warn means that the user has to judge the finding.
	Warn Status = "WARN"
	// NotApplicable means that Skiff does not have what the control is about.
	NotApplicable Status = "N/A"
)

// Result is the outcome of one control.
type Result struct {
	ID      string `json:"id"`
	Control string `json:"control"`
	Status  Status `json:"status"`
	// Found describes what was checked, and its state.
	Found string `json:"found"`
	// Do says how to fix it, and what that costs.
	Do string `json:"do,omitempty"`
}

// finding is a Result without the control's ID and name.
type finding struct {
	status    Status
	found, do string
}

func pass(format string, args ...any) finding { return finding{Pass, fmt.Sprintf(format, args...), ""} }

func fail(found, do string) finding { return finding{Fail, found, do} }

func warn(found, do string) finding { return finding{Warn, found, do} }

// unknown returns the finding of a control that could not be checked.
func unknown(err error) finding { return finding{Warn, "could not be checked: " + err.Error(), ""} }

// control is a control of the benchmark.
type control struct {
	id, name string
	look     look
}

// absent returns a control about something that Skiff does not have.
func absent(why string) look {
	return func(context.Context, *Target) finding { return finding{NotApplicable, why, ""} }
}

// controls returns all controls in the benchmark's order.
func controls() (all []control) {
	for _, section := range [][]control{
		controlPlaneFiles, apiServer, controllerManager, scheduler, store, users, logging, nodeFiles, kubeletControls, rbac, podSecurity, policies,
	} {
		all = append(all, section...)
	}
	return all
}

// Run checks all controls.
func Run(ctx context.Context, t *Target) (results []Result) {
	for _, c := range controls() {
		f := c.look(ctx, t)
		results = append(results, Result{ID: c.id, Control: c.name, Status: f.status, Found: f.found, Do: f.do})
	}
	return results
}

// Print writes the results as text: a line for each, followed by what to do.
func Print(w io.Writer, results []Result) {
	count := map[Status]int{}
	fmt.Fprintf(w, "CIS Kubernetes Benchmark %s\n\n", Version)
	for _, r := range results {
		count[r.Status]++
		fmt.Fprintf(w, "%-4s  %-6s  %s: %s\n", r.Status, r.ID, r.Control, oneLine(r.Found))
		if r.Do != "" {
			fmt.Fprintf(w, "              -> %s\n", r.Do)
		}
	}
	fmt.Fprintf(w, "\n%d passed, %d failed, %d need manual review, %d do not apply\n", count[Pass], count[Fail], count[Warn], count[NotApplicable])
}

// Passed reports whether nothing failed.
func Passed(results []Result) bool {
	return !slices.ContainsFunc(results, func(r Result) bool { return r.Status == Fail })
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
