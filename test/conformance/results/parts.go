package results

import (
	"fmt"
	"regexp"
	"slices"
)

// Part is a share of the recorded specs, with the settings that they need. The parts of all groups together have each
// recorded spec once.
type Part struct {
	// Name is that of the group.
	Name string
	// Parallel is the number of specs that run at once, and Families are those of the cluster: "4" or "46".
	Parallel int
	Families string
	Specs    Specs

	pattern *regexp.Regexp
}

// groups have all specs. The first one that matches counts.
var groups = []Part{
	{Name: "conformance", Parallel: 4, Families: "4", pattern: regexp.MustCompile(`\[Conformance\]`)},
	{Name: "dual-stack", Parallel: 4, Families: "46", pattern: regexp.MustCompile(`IPv6DualStack|Service CIDRs`)},
	{Name: "dra", Parallel: 10, Families: "4", pattern: regexp.MustCompile(`\[DRA\]`)},                     // mostly wait
	{Name: "autoscaling", Parallel: 1, Families: "4", pattern: regexp.MustCompile(`^\[sig-autoscaling\]`)}, // use most of the CPUs
	{Name: "others", Parallel: 4, Families: "4", pattern: regexp.MustCompile(``)},
}

// Part returns the part with a name such as "others:2/6", the second of six parts of the group others.
func (s Specs) Part(name string) (Part, error) {
	var index, count int
	group := slices.IndexFunc(groups, func(g Part) bool {
		_, err := fmt.Sscanf(name, g.Name+":%d/%d", &index, &count)
		return err == nil
	})
	if group < 0 || index < 1 || index > count {
		return Part{}, fmt.Errorf("unknown part %q, expected one such as others:2/6; see scripts/gate/suites.txt", name)
	}
	part, n := groups[group], 0
	for _, each := range s {
		if slices.IndexFunc(groups, func(g Part) bool { return g.pattern.MatchString(each.Name) }) != group {
			continue
		}
		// Neighbors take about equally long, so they go to different parts.
		if n++; n%count == index%count {
			part.Specs = append(part.Specs, each)
		}
	}
	return part, nil
}

// Reason says why a spec fails or skips itself.
func (o *Others) Reason(spec string) string {
	if reason, ok := match(o.Reasons, spec); ok {
		return reason
	}
	return "unknown"
}

// Without returns the specs that have no result in a run.
func (s Specs) Without(run Specs) Specs {
	ran := run.Ran().byName()
	return slices.DeleteFunc(slices.Clone(s), func(each Spec) bool { return ran[each.Name].State != "" })
}
