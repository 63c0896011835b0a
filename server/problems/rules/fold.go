package rules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"skiff/internal/protocol/health"
)

const (
	// These limit the lists of one problem.
	maxObjects, maxSymptoms, maxApplications = 10, 5, 500
	// maxProblems limits the problems of the cluster itself, and those of all namespaces together. maxOfNamespace keeps a
	// tenant from crowding out the others.
	maxProblems, maxOfNamespace = 100, 20
)

// root returns the finding at the beginning of the chain of causes.
func (f *finding) root() *finding {
	for f.cause != nil {
		f = f.cause
	}
	return f
}

// fold returns a problem for each cause, the worst first, and the IDs of the symptoms.
func fold(findings []*finding) ([]health.Problem, map[string]bool) {
	link(findings)
	list, index, symptoms := []health.Problem{}, map[string]int{}, map[string]bool{}
	for _, f := range findings {
		if f.cause != nil {
			continue
		}
		if i, ok := index[f.ID()]; ok {
			absorb(&list[i], f)
		} else {
			index[f.ID()], list = len(list), append(list, f.Problem)
		}
	}
	for _, f := range findings {
		if f.cause == nil {
			continue
		}
		p := &list[index[f.root().ID()]]
		if absorb(p, f); f.advises && !misleads(f.Name, p.Name) && !symptoms[f.ID()] && len(p.Symptoms) < maxSymptoms {
			p.Symptoms = append(p.Symptoms, f.Severity.Problem(f.Name, f.Cause, f.Advice).Quoting(f.Detail))
		}
		symptoms[f.ID()] = true
	}
	slices.SortStableFunc(list, func(a, b health.Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return list, symptoms
}

// misleads reports whether the advice of a symptom is wrong for its cause: a box that k3s has is neither lost, nor can it finish.
func misleads(symptom, cause string) bool {
	return cause == "NodeNotMoved" && (symptom == "VolumeUnreachable" || symptom == "MigrationUnfinished")
}

// link sets the causes. It goes backwards, so that in a cycle, the finding of the earliest rule remains.
func link(findings []*finding) {
	brokenBy := map[health.Object]*finding{}
	for _, f := range slices.Backward(findings) {
		for _, thing := range f.breaks {
			brokenBy[thing] = f
		}
	}
	for _, f := range slices.Backward(findings) {
		for _, thing := range f.needs {
			if cause := brokenBy[thing]; cause != nil && cause.root() != f {
				f.cause = cause
				break
			}
		}
	}
}

func absorb(p *health.Problem, f *finding) {
	p.Severity, p.Pods, p.Applications = min(p.Severity, f.Severity), p.Pods+f.Pods, append(p.Applications, f.Applications...)
	for _, o := range f.Objects {
		if len(p.Objects) < maxObjects && !slices.Contains(p.Objects, o) {
			p.Objects = append(p.Objects, o)
		}
	}
}

// limit bounds a list of problems, and adds one that counts what it has moved to hidden.
func limit(all []health.Problem, hidden map[string]bool) []health.Problem {
	list, shown, left := []health.Problem{}, map[string]int{}, map[string]int{}
	for _, p := range all {
		switch namespace := p.Subject.Namespace; {
		case namespace != "" && shown[namespace] == maxOfNamespace, namespace == "" && shown[""] == maxProblems:
			left[namespace]++
		case namespace != "" && len(list)-shown[""] == maxProblems:
			left[""]++
		default:
			slices.Sort(p.Applications)
			names := slices.Compact(p.Applications)
			p.Applications, p.Cause, p.Advice = slices.Clone(names[:min(len(names), maxApplications)]), health.Line(p.Cause), health.Line(p.Advice)
			list, shown[namespace] = append(list, p), shown[namespace]+1
			continue
		}
		hidden[p.ID()] = true
	}
	for _, namespace := range slices.Sorted(maps.Keys(left)) {
		p := warning.Problem("TooManyProblems", fmt.Sprintf("%d more problems are not shown", left[namespace]), "they appear as the others are solved")
		if namespace != "" {
			p.Subject, p.Cause = health.Core("Pod", namespace, ""), p.Cause+" in namespace "+namespace
		}
		list = append(list, p)
	}
	return list
}
