package results

import (
	"fmt"
	"slices"
	"strings"
)

// Page is docs/reference/conformance.md: a handwritten text, and after a mark the state of each conformance spec,
// and a table of the others.
type Page struct {
	Text   string
	Specs  Specs
	Others string
}

const (
	mark  = "<!-- From here on written by `make conformance-accept`. -->\n"
	fence = "```"
	// others is the heading of the table of specs without [Conformance].
	others = "\n## Other specs\n\n"
)

// ParsePage parses a page that String has written.
func ParsePage(text string) (Page, error) {
	head, list, ok := strings.Cut(text, mark)
	if !ok {
		return Page{}, fmt.Errorf("docs/reference/conformance.md has no line %q", strings.TrimSpace(mark))
	}
	p := Page{Text: head}
	list, p.Others, _ = strings.Cut(list, others)
	group := ""
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "## "); ok {
			group = name
			continue
		}
		state, title, ok := strings.Cut(line, " ")
		if !ok || !slices.Contains([]State{Passed, Failed, Skipped, Missing}, State(state)) {
			continue
		}
		p.Specs = append(p.Specs, Spec{Name: "[" + group + "] " + strings.TrimSpace(title), State: State(state)})
	}
	p.Specs.sort()
	return p, nil
}

func (p Page) String() string {
	var out strings.Builder
	out.WriteString(p.Text + mark)
	names, of := p.Specs.bySIG()
	out.WriteString("\n| | passed | failed | skipped | missing |\n|---|---:|---:|---:|---:|\n")
	row := func(name string, specs Specs) {
		n := specs.count()
		fmt.Fprintf(&out, "| %s | %d | %d | %d | %d |\n", name, n[Passed], n[Failed], n[Skipped], n[Missing])
	}
	for _, name := range names {
		row(name, of[name])
	}
	row("all", p.Specs)
	for _, name := range names {
		fmt.Fprintf(&out, "\n## %s\n\n%stext\n", name, fence)
		for _, s := range of[name] {
			fmt.Fprintf(&out, "%-7s %s\n", s.State, s.Title())
		}
		out.WriteString(fence + "\n")
	}
	if p.Others != "" {
		out.WriteString(others + p.Others)
	}
	return out.String()
}

// Merge returns the specs with the results of a run. all has the names of all specs in the suite;
// those without a result are missing.
func (s Specs) Merge(run Specs, all []string) Specs {
	merged := make(Specs, 0, len(all))
	was, is := s.byName(), run.byName()
	for _, name := range all {
		each := Spec{Name: name, State: Missing}
		for _, known := range []map[string]Spec{was, is} {
			if k, ok := known[name]; ok {
				each = k
			}
		}
		merged = append(merged, each)
	}
	merged.sort()
	return merged
}

func (s Specs) byName() map[string]Spec {
	m := make(map[string]Spec, len(s))
	for _, each := range s {
		m[each.Name] = each
	}
	return m
}

// Change is a spec whose result has changed.
type Change struct {
	Spec
	Was State
}

// Compare returns the differences between a run and the known results, regressions first.
func (s Specs) Compare(run Specs) (worse, better []Change) {
	was := s.byName()
	for _, is := range run {
		before, known := was[is.Name]
		switch {
		case !known || before.State == is.State:
		case before.State == Passed:
			worse = append(worse, Change{is, before.State})
		default:
			better = append(better, Change{is, before.State})
		}
	}
	return worse, better
}
