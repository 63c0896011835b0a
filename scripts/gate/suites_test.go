package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// project changes to the repository's root, and returns the real suites with the words of all their commands.
func project(t *testing.T) (suites []suite, words []string) {
	t.Chdir("../..")
	suites, err := readSuites(suitesFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range suites {
		words = append(words, regexp.MustCompile(`[\w:/-]+`).FindAllString(s.command, -1)...)
	}
	return suites, words
}

func read(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// notInGate has the targets that look like tests, with the reason why they are no suites.
var notInGate = map[string]string{
	"lint":               "make test runs it",
	"conformance-diff":   "compares the results of a run by hand",
	"conformance-accept": "records them",
	"bench-upgrade":      "measures a test that make test runs",
	"pictures":           "takes pictures in a test that make test runs",
}

// TestEveryTestTarget checks that the gate runs all targets that are named like tests, or that run some.
func TestEveryTestTarget(t *testing.T) {
	suites, words := project(t)
	var targets []string
	for _, m := range regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):.*\n((?:\t.*\n)*)`).FindAllStringSubmatch(read(t, "Makefile"), -1) {
		name, recipe := m[1], m[2]
		targets = append(targets, name)
		tests := regexp.MustCompile(`test|check|chaos|fuzz|oracle|conformance|lint|vet`).MatchString(name) ||
			strings.Contains(recipe, "go test") && !strings.Contains(recipe, " -bench ")
		if tests && notInGate[name] == "" && !slices.Contains(words, name) {
			t.Errorf("no suite in %s runs make %s", suitesFile, name)
		}
	}
	for name := range notInGate {
		if !slices.Contains(targets, name) {
			t.Errorf("notInGate has %s, which is not a target", name)
		}
	}
	for _, s := range suites {
		for _, m := range regexp.MustCompile(`make(?: -C \S+)?((?: [a-z][a-z0-9-]*)+)`).FindAllStringSubmatch(s.command, -1) {
			for name := range strings.FieldsSeq(m[1]) {
				if !slices.Contains(targets, name) {
					t.Errorf("the suite %s runs make %s, which is not a target", s.name, name)
				}
			}
		}
	}
}

// TestEveryPart checks that the parts of the suites that are split leave nothing out.
func TestEveryPart(t *testing.T) {
	_, words := project(t)
	parts := strings.Fields(regexp.MustCompile(`(?m)^DIST_ARCHS *:= (.+)`).FindStringSubmatch(read(t, "Makefile"))[1])
	scripts, _ := filepath.Glob("test/ecosystem/testdata/*.txtar")
	for _, file := range scripts {
		parts = append(parts, strings.TrimSuffix(filepath.Base(file), ".txtar"))
	}
	groups := regexp.MustCompile(`\{Name: "([a-z-]+)"`).FindAllStringSubmatch(read(t, "test/conformance/results/parts.go"), -1)
	for _, group := range groups {
		count := 1
		if m := regexp.MustCompile(` ` + group[1] + `:\d+/(\d+)`).FindStringSubmatch(strings.Join(words, " ")); m != nil {
			count, _ = strconv.Atoi(m[1])
		}
		for i := range count {
			parts = append(parts, fmt.Sprintf("%s:%d/%d", group[1], i+1, count))
		}
	}
	if len(scripts) == 0 || len(groups) == 0 {
		t.Errorf("found %d scripts of the ecosystem, and %d groups of specs", len(scripts), len(groups))
	}
	for _, part := range parts {
		if !slices.Contains(words, part) {
			t.Errorf("no suite in %s has %s", suitesFile, part)
		}
	}
}

func TestTableHasEverySuite(t *testing.T) {
	suites, _ := project(t)
	table, err := readTable(pageFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range suites {
		if _, ok := table.rows[s.name]; !ok {
			t.Errorf("add to %s: | %s |  |  | %s |  |  |", pageFile, s.name, notRun)
		}
	}
}
