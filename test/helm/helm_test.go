package helm

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/txtar"

	"skiff/internal/programs"
	"skiff/internal/protocol/helmchart"
)

var unpack = sync.OnceValues(func() (string, error) { return programs.StageInMemory(programs.Kubectl) })

func kubectl(t *testing.T) string {
	t.Helper()
	path, err := unpack()
	if errors.Is(err, programs.ErrMissing) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	return path
}

const chartFile = "-- app/Chart.yaml --\n{apiVersion: v2, name: app, version: 1.0.0}\n"

// search writes the files of a txtar archive to the working directory, and returns the images of some of them.
func search(t *testing.T, files string, s helmchart.ImageSearch) ([]string, error) {
	t.Helper()
	tree, err := txtar.FS(txtar.Parse([]byte(files)))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", tree); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat("app"); err == nil {
		if out, err := exec.Command("tar", "-czf", "app.tgz", "app").CombinedOutput(); err != nil {
			t.Fatalf("tar: %v: %s", err, out)
		}
	}
	s.StaticDir = "."
	result, err := helmchart.Run(t.Context(), kubectl(t), helmchart.Request{Images: &s, Memory: 128 << 20}, nil)
	return result.Images, err
}

func TestImages(t *testing.T) {
	files, err := os.ReadFile(filepath.Join("testdata", "images.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]string{
		"plain.yaml": "cron:1 data:1 init:1 listed:1 operated:1",
		"app":        "a:file b:chart c:chart d:chart hook:1",
		"app.tgz":    "a:file b:chart c:chart d:chart hook:1",
		"manifests":  "a:secret b:config c:7 d:x,y hook:1",
	} {
		got, err := search(t, string(files), helmchart.ImageSearch{Sources: []string{source}, ValuesFiles: []string{"values.yaml"}})
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: %q, %v, want %s", source, got, err, want)
		}
	}
}

func TestBadInput(t *testing.T) {
	const template = chartFile + "-- app/templates/t.yaml --\n"
	for _, c := range []struct{ source, files, want string }{
		{"none.yaml", "", "none.yaml: no such file"},
		{"values.yaml", "-- values.yaml --\nreplicas: 1\n", "needs --values"},
		{"typo.yaml", "-- typo.yaml --\napiVersion: helm.cattle.io/v1\nkind: Helmchart\n", "has no kind Helmchart"},
		{"app", template + "{{ nope }}", `(app/templates/t.yaml:1): function "nope" not defined`},
		{"app", chartFile + "-- app/values.schema.json --\n" + `{"required": ["host"]}`, "missing property 'host'"},
		{"app", "-- app/Chart.yaml --\n{apiVersion: v2, name: app, version: 1.0.0, dependencies: [{name: db}]}", "helm dependency build"},
		{"app", template + `{{ $s := "x" }}{{ range until 40 }}{{ $s = cat $s $s }}{{ end }}`, "more than the 128 MiB"},
		{"app", template + `{{ $d := dict }}{{ $_ := set $d "d" $d }}{{ print $d }}`, "more than the 128 MiB"},
	} {
		if _, err := search(t, c.files, helmchart.ImageSearch{Sources: []string{c.source}}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: %v, want %s", c.files, err, c.want)
		}
	}
}

// TestSchemaReadsNothing checks that the schema of a chart or a subchart cannot make Helm read a file of the box,
// which an error would quote, or request a URL.
func TestSchemaReadsNothing(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a schema was requested") }))
	defer server.Close()
	const others = "\n-- own.json --\n{\"required\": [\"secret\"]}\n-- app/values.yaml --\ndb: {a: 1}\n" +
		"-- app/charts/db/Chart.yaml --\n{apiVersion: v2, name: db, version: 1.0.0}\n"
	for _, schema := range []string{"app/values.schema.json", "app/charts/db/values.schema.json"} {
		for _, keyword := range []string{"$ref", "$dynamicRef", "$schema"} {
			for _, url := range []string{"file:///proc/self/cwd/own.json", "proc/self/cwd/own.json", server.URL} {
				files := fmt.Sprintf("%s-- %s --\n{%q: %q}%s", chartFile, schema, keyword, url, others)
				_, err := search(t, files, helmchart.ImageSearch{Sources: []string{"app"}})
				if err == nil || strings.Contains(err.Error(), "secret") || keyword == "$ref" && !strings.Contains(err.Error(), "is not supported") {
					t.Errorf("%s with %s %s: %v", schema, keyword, url, err)
				}
			}
		}
	}
}

// TestDrivers checks that releases are only kept in the cluster, even if the definition of HelmChart allows more.
func TestDrivers(t *testing.T) {
	for _, driver := range []string{"sql", "memory"} {
		request := helmchart.Request{Deploy: &helmchart.Release{Name: "app", Driver: driver}, Memory: 128 << 20}
		if _, err := helmchart.Run(t.Context(), kubectl(t), request, nil); !strings.Contains(fmt.Sprint(err), "must be secret or configmap") {
			t.Errorf("%s: %v", driver, err)
		}
	}
}
