package conformance

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/conformance/results"
)

// needsDriver matches the specs for which csiproxy cannot stand in for csi-hostpath. Despite their name, most specs for the
// mock driver run csi-hostpath too, as do those for volume metrics.
var needsDriver = regexp.MustCompile(`\[Driver: csi-hostpath\]|CSI Mock|Volume metrics`)

// choosePart sets the flags for a part of the recorded specs, and returns those that have to pass. The others become
// skipped subtests.
func choosePart(t *testing.T, name string) (wanted results.Specs) {
	t.Helper()
	rules, err := results.ReadOthers("others.yaml")
	if err != nil {
		t.Fatal(err)
	}
	part, err := recordedSpecs(t).Part(name)
	if err != nil {
		t.Fatal(err)
	}
	*parallel, *families, *others, *strict = part.Parallel, part.Families, part.Name != "conformance", true
	driver, err := buildinfo.ReadFile(filepath.Join(*programs, "csi", "hostpathplugin"))
	noDriver := err != nil || strings.HasSuffix(driver.Path, "/csiproxy")
	for _, s := range part.Specs {
		switch {
		case s.State != results.Passed && *others:
			t.Run(s.Name, func(t *testing.T) { t.Skipf("recorded as %s: %s", s.State, rules.Reason(s.Name)) })
		case noDriver && needsDriver.MatchString(s.Name):
			t.Run(s.Name, func(t *testing.T) { t.Skip("needs csi-hostpath's executable in bin/conformance/csi/hostpathplugin") })
		default:
			wanted = append(wanted, s)
		}
	}
	if len(wanted) == 0 {
		t.Fatalf("%s has no specs", name)
	}
	return wanted
}

func recordedSpecs(t *testing.T) results.Specs {
	t.Helper()
	page, err := results.ParsePage(readFile(t, "../../docs/reference/conformance.md"))
	if err != nil {
		t.Fatal(err)
	}
	recorded, err := results.ParseList(readFile(t, "others.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return append(page.Specs, recorded...)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
