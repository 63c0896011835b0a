package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// These files say what Skiff has decided. Tests hold the last two to the code.
const (
	gatesFile     = "internal/kube/featuregate/gates.txt"
	decisionsFile = "scripts/upstream-diff/decisions.txt"
	resourcesFile = "server/registry/builtin/testdata/resources.txtar"
	policyFile    = "server/auth/authz/bootstrap/testdata/policy.jsonl"
)

// skiff is what Skiff has decided.
type skiff struct {
	// facts has its resources, roles and bindings, and upstream's state of each gate when it was decided on.
	facts facts
	// states has its own state of each gate.
	states map[string]string
	// decisions has the reasons in decisionsFile, by the text of the item.
	decisions map[string]string
}

func readSkiff(root fs.FS) (skiff, error) {
	s := skiff{facts{}, map[string]string{}, map[string]string{}}
	return s, errors.Join(
		eachLine(root, gatesFile, s.addGate), eachLine(root, decisionsFile, s.addDecision),
		eachLine(root, resourcesFile, s.addResource), eachLine(root, policyFile, s.addPolicy))
}

// eachLine calls add for the lines of a file that are neither empty nor comments.
func eachLine(root fs.FS, name string, add func(line string) error) error {
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if err := add(line); err != nil {
			return fmt.Errorf("%s:%d: %w", name, i+1, err)
		}
	}
	return nil
}

func (s skiff) addGate(line string) error {
	columns := strings.Fields(line)
	if len(columns) < 3 || !strings.HasPrefix(line, columns[0]+" ") || !slices.Contains([]string{"on", "off", "partly", "n/a"}, columns[2]) {
		return errors.New("expected a gate, upstream's stage and default, and on, off, partly or n/a, separated by spaces")
	}
	name, upstream, state := columns[0], columns[1], columns[2]
	switch {
	case s.states[name] != "":
		return fmt.Errorf("%s is listed twice", name)
	case len(columns) == 3 && !strings.HasSuffix(upstream, "/"+state):
		return fmt.Errorf("%s differs from upstream's default, add a note that says how", name)
	}
	s.facts[item{"gate", name}], s.states[name] = upstream, state
	return nil
}

func (s skiff) addDecision(line string) error {
	what, why, _ := strings.Cut(line, ": ")
	if strings.TrimSpace(why) == "" {
		return errors.New("expected an item as it is printed, a colon, and the decision")
	}
	s.decisions[what] = why
	return nil
}

func (s skiff) addResource(line string) error {
	if columns := strings.Fields(line); strings.Contains(line, " verbs=") && len(columns) > 3 {
		s.facts[item{"resource", columns[0] + " " + columns[1]}] = columns[2]
	}
	return nil
}

func (s skiff) addPolicy(line string) error {
	var o roleOrBinding
	err := json.Unmarshal([]byte(line), &o)
	s.facts.addPolicy(o)
	return err
}

// undecidedGates returns the gates whose lines in gatesFile are missing, outdated, or left over.
func (s skiff) undecidedGates(upstream facts) []item {
	return slices.DeleteFunc(differences(s.facts, upstream), func(i item) bool { return i.class != "gate" })
}
