// Report compares the last run of the conformance specs with the committed results, or updates
// these:
//
//	go run ./report diff     # shows differences; exits with 1 if there are regressions
//	go run ./report accept   # writes docs/reference/conformance.md
package main

import (
	"errors"
	"fmt"
	"os"

	conformancedata "k8s.io/kubernetes/test/conformance/testdata"
	"sigs.k8s.io/yaml"

	"skiff/test/conformance/results"
)

// Paths relative to the module's directory.
const (
	page   = "../../docs/reference/conformance.md"
	others = "others.yaml" // describes the specs without the label [Conformance]
	states = "others.txt"  // and has their results
	last   = "../../bin/conformance/out/report.json"
)

func main() {
	if err := do(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func do(args []string) error {
	if len(args) != 1 || args[0] != "diff" && args[0] != "accept" {
		return errors.New("usage: report diff|accept")
	}
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	known, err := results.ParsePage(string(text))
	if err != nil {
		return err
	}
	list, err := os.ReadFile(states)
	if err != nil {
		return err
	}
	knownOthers, err := results.ParseList(string(list))
	if err != nil {
		return err
	}
	f, err := os.Open(last)
	if err != nil {
		return fmt.Errorf("there are no results, run `make conformance` first: %w", err)
	}
	defer f.Close()
	run, err := results.Read(f)
	if err != nil {
		return err
	}
	if args[0] == "diff" {
		return diff(append(known.Specs, knownOthers...), run.Ran())
	}
	if known.Specs, err = conformance(known.Specs, run); err != nil {
		return err
	}
	merged := knownOthers.Merge(run.Conformance(false).Ran(), run.Conformance(false).Names())
	if known.Others, err = table(merged); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(page, []byte(known.String()), 0o644), os.WriteFile(states, []byte(merged.List()), 0o644))
}

// conformance updates the results of the conformance specs.
func conformance(known, run results.Specs) (results.Specs, error) {
	names, err := suite()
	if err != nil {
		return nil, err
	}
	return known.Merge(run.Conformance(true).Ran(), names), nil
}

// table summarizes the other specs. All that did not pass need a reason.
func table(specs results.Specs) (string, error) {
	rules, err := results.ReadOthers(others)
	if err != nil {
		return "", err
	}
	if missing := rules.Unexplained(specs); len(missing) > 0 {
		for _, s := range missing {
			fmt.Printf("%s: %s\n    %s\n", s.State, s.Name, s.Why)
		}
		return "", fmt.Errorf("%s has no reason for these %d specs", others, len(missing))
	}
	return rules.Table(specs), nil
}

func diff(known, run results.Specs) error {
	worse, better := known.Compare(run)
	for _, c := range better {
		fmt.Printf("%s, was %s: %s\n", c.State, c.Was, c.Name)
	}
	for _, c := range worse {
		fmt.Printf("%s, was %s: %s\n    %s\n", c.State, c.Was, c.Name, c.Why)
	}
	fmt.Printf("%d specs ran, %d better, %d worse\n", len(run), len(better), len(worse))
	if len(worse) > 0 {
		return fmt.Errorf("%d specs passed before", len(worse))
	}
	return nil
}

// suite returns the names of all conformance specs in upstream's list.
func suite() (names []string, err error) {
	text, err := conformancedata.GetConformanceTestdataFS().EmbeddedFS.ReadFile("conformance.yaml")
	if err != nil {
		return nil, err
	}
	var specs []struct {
		Name string `json:"codename"`
	}
	if err := yaml.Unmarshal(text, &specs); err != nil {
		return nil, err
	}
	for _, s := range specs {
		names = append(names, s.Name)
	}
	return names, nil
}
