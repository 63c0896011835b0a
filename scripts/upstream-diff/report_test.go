package main

import (
	"flag"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/tools/txtar"
)

var update = flag.Bool("update", false, "rewrite the expected report")

const stepFile = "testdata/step.txtar"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tree returns the files of stepFile below some folders, as one tree.
func tree(folders ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for _, f := range must(txtar.ParseFile(stepFile)).Files {
		for _, folder := range folders {
			if name, ok := strings.CutPrefix(f.Name, folder+"/"); ok {
				files[name] = &fstest.MapFile{Data: f.Data}
			}
		}
	}
	return files
}

func modulesIn(files fs.FS) modules {
	return func(path string) (fs.FS, error) { return fs.Sub(files, path) }
}

func TestReport(t *testing.T) {
	before, after := must(readRelease(modulesIn(tree("both", "old")))), must(readRelease(modulesIn(tree("both", "new"))))
	var got strings.Builder
	undecided := report(&got, before, after, must(readSkiff(tree("skiff"))))
	archive := must(txtar.ParseFile(stepFile))
	if *update {
		archive.Files[0].Data = []byte(got.String())
		if err := os.WriteFile(stepFile, txtar.Format(archive), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(string(archive.Files[0].Data), got.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
	if want := strings.Count(got.String(), "? "); undecided != want {
		t.Errorf("%d changes are undecided, want %d", undecided, want)
	}
}

// TestMovedFiles checks that a file which upstream has moved is an error, and not a lack of changes.
func TestMovedFiles(t *testing.T) {
	for _, gone := range []string{"versioned_feature_list", "api/discovery", "-roles.yaml", "-bindings.yaml", "go.mod", "k8s.io/api/", "k8s.io/apiextensions-api/", "k8s.io/kubelet/"} {
		files := tree("both", "new")
		for name := range files {
			if strings.Contains(name, gone) {
				delete(files, name)
			}
		}
		if _, err := readRelease(modulesIn(files)); err == nil {
			t.Errorf("no error without %s", gone)
		}
	}
}

func TestInvalidDecisions(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{gatesFile, "A ga/on", ":1: expected a gate"},
		{gatesFile, "A ga/on later", ":1: expected a gate"},
		{gatesFile, "A\tga/on on", ":1: expected a gate"},
		{gatesFile, "A ga/on on\nA ga/on on", ":2: A is listed twice"},
		{gatesFile, "A ga/on off", ":1: A differs from upstream's default"},
		{gatesFile, "A alpha/off on", ":1: A differs from upstream's default"},
		{gatesFile, "A ga/on partly", ":1: A differs from upstream's default"},
		{decisionsFile, "field core/v1 Pod.a", ":1: expected an item"},
	} {
		files := tree("skiff")
		files[c.file] = &fstest.MapFile{Data: []byte(c.text)}
		if _, err := readSkiff(files); err == nil || !strings.Contains(err.Error(), c.file+c.want) {
			t.Errorf("%q: got %v, want %q", c.text, err, c.want)
		}
	}
}
