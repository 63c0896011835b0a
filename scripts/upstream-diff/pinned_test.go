package main

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"skiff/internal/version"
)

// TestGatesAreDecided checks the list of gates against the version that Skiff is compared with. The first
// run downloads that module, and compiles nothing of it.
func TestGatesAreDecided(t *testing.T) {
	root := os.DirFS("../..")
	own, err := readSkiff(root)
	if err != nil {
		t.Fatal(err)
	}
	const goMod = "test/oracle/upstream/go.mod"
	pinned := regexp.MustCompile(`k8s\.io/kubernetes (v1\.` + version.Minor + `\.\S+)`).FindSubmatch(must(fs.ReadFile(root, goMod)))
	if pinned == nil {
		t.Fatalf("%s does not require %s v1.%s", goMod, oracleModule, version.Minor)
	}
	oracle, err := download(oracleModule + "@" + string(pinned[1]))
	if err != nil && strings.Contains(err.Error(), "GOPROXY=off") {
		t.Skipf("%s is not in the module cache: %v", oracleModule, err)
	} else if err != nil {
		t.Fatal(err)
	}
	upstream := facts{}
	if err := upstream.readGates(oracle); err != nil {
		t.Fatal(err)
	}
	for _, i := range own.undecidedGates(upstream) {
		t.Errorf("%s: the %s is %q in %s, but was decided on as %q", gatesFile, i, upstream[i], pinned[1], own.facts[i])
	}
}
