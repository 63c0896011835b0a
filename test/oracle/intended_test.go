package oracle

import (
	"os"
	"regexp"
	"testing"

	"sigs.k8s.io/yaml"
)

// intention is a difference that is not reported.
type intention struct {
	// Difference is a regular expression for the complete first line of a report.
	Difference string `json:"difference"`
	// Reason says why Skiff differs, or what it lacks.
	Reason string `json:"reason"`

	pattern *regexp.Regexp
	matches int
}

type intentions []*intention

// readIntentions returns the differences for a test in testdata/intended.yaml, and the known bugs
// in testdata/faults.yaml, which are not reported repeatedly.
func readIntentions(t *testing.T, test string) (list intentions) {
	for _, file := range []string{"testdata/intended.yaml", "testdata/faults.yaml"} {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var tests map[string]intentions
		if err := yaml.UnmarshalStrict(b, &tests); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, i := range tests[test] {
			if i.Reason == "" {
				t.Errorf("%s: %q has no reason", file, i.Difference)
			}
			if i.pattern, err = regexp.Compile("^(" + i.Difference + ")$"); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
		}
		list = append(list, tests[test]...)
	}
	return list
}

// cover reports whether a difference is intended.
func (list intentions) cover(what string) bool {
	covered := false
	for _, i := range list {
		if i.pattern.MatchString(what) {
			i.matches++
			covered = true
		}
	}
	return covered
}

// checkUsed reports the entries that no difference matched.
func (list intentions) checkUsed(t *testing.T) {
	for _, i := range list {
		if i.matches == 0 {
			t.Errorf("this difference no longer exists, remove it from the list: %s", i.Difference)
		}
	}
}
