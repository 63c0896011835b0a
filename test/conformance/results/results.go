// Package results reads the reports of upstream's end-to-end suite, summarizes them, and
// stores them as a page of the documentation, for comparison with the next run.
//
//	run, err := results.Read(report)      // of ginkgo --json-report
//	run.Summarize(os.Stdout)
//	page, err := results.ParsePage(text)  // docs/reference/conformance.md
//	regressions := page.Specs.Compare(run)
package results

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/onsi/ginkgo/v2/types"
)

// State is the result of a spec.
type State string

// A spec that skips itself does not count as passed. Missing means that no run has reached the
// spec.
const (
	Passed  State = "passed"
	Failed  State = "failed"
	Skipped State = "skipped"
	Missing State = "missing"
)

// Spec is one of the suite's specs.
type Spec struct {
	// Name is the full name, "[sig-node] Pods should be submitted and removed [Conformance]".
	Name  string
	State State
	// Why is the first line of the reason for a failure or skip.
	Why string
}

var sig = regexp.MustCompile(`^\[(sig-[a-z-]+)\] `)

// SIG is the group that owns the spec, "sig-node".
func (s Spec) SIG() string {
	if m := sig.FindStringSubmatch(s.Name); m != nil {
		return m[1]
	}
	return "others"
}

// Title is the name without the group.
func (s Spec) Title() string { return sig.ReplaceAllString(s.Name, "") }

// Specs are sorted by name.
type Specs []Spec

// Read returns the specs in ginkgo's JSON report. Those that its filters excluded are missing.
func Read(r io.Reader) (Specs, error) {
	var reports []types.Report
	if err := json.NewDecoder(r).Decode(&reports); err != nil {
		return nil, fmt.Errorf("read ginkgo's report: %w", err)
	}
	var specs Specs
	for _, report := range reports {
		for i := range report.SpecReports {
			if r := &report.SpecReports[i]; r.LeafNodeType == types.NodeTypeIt { // the others run before or after all specs
				specs = append(specs, read(r))
			}
		}
	}
	specs.sort()
	return specs, nil
}

// Ran returns the specs with a result.
func (s Specs) Ran() Specs {
	return slices.DeleteFunc(slices.Clone(s), func(each Spec) bool { return each.State == Missing })
}

// Names returns the names of all specs.
func (s Specs) Names() (names []string) {
	for _, each := range s {
		names = append(names, each.Name)
	}
	return names
}

// Conformance returns the specs with the label [Conformance], or those without.
func (s Specs) Conformance(with bool) Specs {
	return slices.DeleteFunc(slices.Clone(s), func(each Spec) bool { return strings.Contains(each.Name, "[Conformance]") != with })
}

// outOfTime is the beginning of ginkgo's message for a spec that was running at the
// suite's timeout.
const outOfTime = "A suite timeout occurred"

// noDefinition is what upstream's helper logs when it cannot create a definition. Several specs return
// at that point, and ginkgo reports them as passed.
const noDefinition = "Unexpected error while creating CustomResourceDefinition"

func read(r *types.SpecReport) Spec {
	s := Spec{Name: strings.TrimSpace(r.FullText()), State: Missing}
	switch {
	case r.State == types.SpecStateInterrupted, strings.HasPrefix(r.Failure.Message, outOfTime):
		return s // the result is unknown
	case r.State == types.SpecStatePassed && strings.Contains(r.CapturedGinkgoWriterOutput, noDefinition):
		return Spec{Name: s.Name, State: Failed, Why: "returned early, because its CustomResourceDefinition could not be created"}
	case r.State == types.SpecStatePassed:
		s.State = Passed
	case r.State.Is(types.SpecStateFailureStates):
		s.State = Failed
	case r.State == types.SpecStateSkipped && r.Failure.Message != "":
		s.State = Skipped
	}
	s.Why = firstLine(r.Failure.Message)
	return s
}

// firstLine returns the first line with content: upstream's messages start with titles that
// end in a colon.
func firstLine(message string) string {
	var first string
	for line := range strings.Lines(message) {
		line = strings.TrimSpace(line)
		if first == "" {
			first = line
		}
		if line != "" && !strings.HasSuffix(line, ":") && line != "{" {
			return line
		}
	}
	return first
}

func (s Specs) sort() {
	slices.SortFunc(s, func(a, b Spec) int { return strings.Compare(a.Name, b.Name) })
}

// count returns the number of specs in each state.
func (s Specs) count() map[State]int {
	n := map[State]int{}
	for _, each := range s {
		n[each.State]++
	}
	return n
}

// bySIG returns the sorted names of the groups, and their specs.
func (s Specs) bySIG() (names []string, of map[string]Specs) {
	of = map[string]Specs{}
	for _, each := range s {
		of[each.SIG()] = append(of[each.SIG()], each)
	}
	for name := range of {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, of
}

// Summarize writes a table of the groups, and the reason for each spec that did not pass.
func (s Specs) Summarize(w io.Writer) error {
	var out strings.Builder
	fmt.Fprintf(&out, "%-24s %7s %7s %7s\n", "", Passed, Failed, Skipped)
	row := func(name string, specs Specs) {
		n := specs.count()
		fmt.Fprintf(&out, "%-24s %7d %7d %7d\n", name, n[Passed], n[Failed], n[Skipped])
	}
	names, of := s.bySIG()
	for _, name := range names {
		row(name, of[name])
	}
	row("all", s)
	for _, each := range s {
		if each.State != Passed {
			fmt.Fprintf(&out, "\n%s: %s\n    %s\n", each.State, each.Name, each.Why)
		}
	}
	_, err := io.WriteString(w, out.String())
	return err
}
