package mistakes

import (
	"fmt"
	"slices"
	"strings"
)

// Leader stands for the server that leads when the step is taken.
const Leader = "leader"

// Step is one thing that an administrator does. Its verb determines which fields are set.
type Step struct {
	Verb string
	// Box is where the step is taken, and Node is a second box: one of Boxes.
	Box, Node string
	// File is a path below the folder of manifests.
	File string
	// App is NAMESPACE/CLAIM: a namespace, a claim, and a pod that writes a file to its volume.
	App               string
	Namespace, Backup string
}

// verb is a kind of step.
type verb struct {
	name string
	// params are the names of its arguments. ANY is a box or Leader; NEW is an app that does not exist yet.
	params string
	// weight is how often it is drawn, relative to the other verbs that are possible.
	weight int
	// effect changes the world, or reports that the step is not possible in it.
	effect func(*World, Step) bool
}

var verbs = []verb{
	{"append", "ANY FILE NEW NODE", 6, (*World).append},
	{"repeat", "ANY FILE APP", 2, (*World).repeat},
	{"cut", "ANY FILE APP", 5, (*World).cut},
	{"edit", "ANY FILE", 3, (*World).edit},
	{"copy", "ANY FILE", 2, (*World).copy},
	{"link", "ANY FILE", 2, (*World).link},
	{"move", "ANY FILE", 3, (*World).move},
	{"remove", "ANY FILE", 3, (*World).remove},
	{"empty", "ANY", 1, (*World).empty},
	{"withdraw", "FILE", 1, (*World).withdraw},

	{"apply", "NEW NODE", 3, (*World).apply},
	{"delete-claim", "APP", 4, (*World).deleteClaim},
	{"delete-namespace", "NAMESPACE", 3, (*World).deleteNamespace},
	{"undelete", "APP", 8, (*World).undelete},
	{"move-volume", "APP NODE", 4, (*World).transfer},
	{"restore-volume", "APP NODE", 3, (*World).restoreVolume},
	{"fail-over", "APP NODE", 3, (*World).transfer},

	{"restart", "ANY", 3, (*World).restart},
	{"kill", "ANY", 2, (*World).restart},
	{"cut-power", "ANY", 1, (*World).restart},
	{"elect", "", 3, (*World).elect},
	{"stop", "BOX", 2, (*World).stop},
	{"start", "BOX", 6, (*World).start},

	{"backup", "BOX BACKUP", 10, (*World).backup},
	{"restore", "BOX BACKUP", 9, (*World).restore},
	{"recover", "BOX", 2, (*World).recover},
	{"recover-late", "BOX", 3, (*World).recoverLate},
	{"recover-both", "BOX NODE", 1, (*World).recoverBoth},
	{"split", "BOX NEW NODE", 2, (*World).split},

	{"promote", "BOX", 2, (*World).promote},
	{"demote", "BOX", 2, (*World).demote},
	{"rejoin", "BOX", 10, (*World).rejoin},
	{"uninstall", "BOX", 2, (*World).uninstall},
	{"install", "BOX", 10, (*World).install},
	{"rebuild", "BOX", 1, (*World).rebuild},
}

// Verbs returns the names of all kinds of steps.
func Verbs() (names []string) {
	for _, v := range verbs {
		names = append(names, v.name)
	}
	return names
}

func verbNamed(name string) (verb, bool) {
	i := slices.IndexFunc(verbs, func(v verb) bool { return v.name == name })
	if i < 0 {
		return verb{}, false
	}
	return verbs[i], true
}

// field returns the field for a parameter.
func (s *Step) field(param string) *string {
	return map[string]*string{
		"ANY": &s.Box, "BOX": &s.Box, "NODE": &s.Node, "FILE": &s.File, "APP": &s.App, "NEW": &s.App, "NAMESPACE": &s.Namespace, "BACKUP": &s.Backup,
	}[param]
}

func (s Step) String() string {
	words := []string{s.Verb}
	v, _ := verbNamed(s.Verb)
	for param := range strings.FieldsSeq(v.params) {
		words = append(words, *s.field(param))
	}
	return strings.Join(words, " ")
}

// Sequence is a list of steps.
type Sequence []Step

// String returns the form that Parse reads.
func (steps Sequence) String() string {
	texts := make([]string, len(steps))
	for i, s := range steps {
		texts[i] = s.String()
	}
	return strings.Join(texts, "; ")
}

// Parse reads steps that are separated by semicolons, such as "edit q shop.yaml; restart leader".
func Parse(text string) (Sequence, error) {
	var steps Sequence
	for line := range strings.SplitSeq(text, ";") {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		s, err := parseStep(words[0], words[1:])
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", len(steps)+1, err)
		}
		steps = append(steps, s)
	}
	return steps, nil
}

func parseStep(name string, args []string) (Step, error) {
	v, ok := verbNamed(name)
	if !ok {
		return Step{}, fmt.Errorf("unknown verb %q, expected one of %s", name, strings.Join(Verbs(), ", "))
	}
	params := strings.Fields(v.params)
	if len(args) != len(params) {
		return Step{}, fmt.Errorf("expected %q", strings.TrimSpace(name+" "+v.params))
	}
	s := Step{Verb: name}
	for i, param := range params {
		if known := choices[param]; known != nil && !slices.Contains(known, args[i]) {
			return Step{}, fmt.Errorf("%s: %q is none of %s", name, args[i], strings.Join(slices.Compact(slices.Clone(known)), ", "))
		}
		*s.field(param) = args[i]
	}
	return s, nil
}
