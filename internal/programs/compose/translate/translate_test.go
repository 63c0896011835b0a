package translate

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/tools/txtar"
	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/compose"
)

var update = flag.Bool("update", false, "rewrite the expected output in testdata")

// TestProjects converts the files of each archive. Its comment may end with a line that changes the Request, in JSON.
// The last file has the output, or the refusal.
func TestProjects(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txtar")
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			archive, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			request := compose.Request{Dir: "/srv/shop", Node: "box"}
			if _, text, ok := strings.Cut(string(archive.Comment), "\nrequest: "); ok {
				if err := json.Unmarshal([]byte(text), &request); err != nil {
					t.Fatal(err)
				}
			}
			files, want := map[string][]byte{}, &archive.Files[len(archive.Files)-1]
			for _, f := range archive.Files {
				files[f.Name] = f.Data
			}
			got := outputOf(request, files)
			if *update {
				want.Data = []byte(got)
				err = os.WriteFile(path, txtar.Format(archive), 0o644)
			}
			if diff := cmp.Diff(string(want.Data), got); diff != "" || err != nil {
				t.Errorf("%v (-want +got):\n%s", err, diff)
			}
			if again := outputOf(request, files); again != got {
				t.Errorf("the output is not stable:\n%s", cmp.Diff(got, again))
			}
		})
	}
}

func outputOf(request compose.Request, files map[string][]byte) string {
	dir := request.Dir
	if dir == "" {
		dir = compose.NoDir
	}
	result, refusal := Project(request, compose.InMemory(dir, files))
	if refusal != nil {
		return refusal.Error() + "\n"
	}
	return result.YAML
}

// TestEveryAttributeHasARule fails when a new version of the library brings new attributes.
func TestEveryAttributeHasARule(t *testing.T) {
	all, used := readRules(), map[string]bool{}
	for _, path := range schema.AttributePaths() {
		pattern, r := "", rule{verdict: "translate"}
		for _, key := range path.Parts() {
			if key == "[]" {
				pattern += ".[]"
			} else if r.verdict == "translate" {
				pattern, r = all.child(pattern, key)
				used[pattern] = true
			}
		}
		if r.verdict != "translate" && (r.reason == "" || !slices.Contains([]string{"warn", "refuse"}, r.verdict)) {
			t.Errorf("attributes.txt has no verdict with a reason for %s", path)
		}
	}
	for pattern := range all {
		if !used[pattern] {
			t.Errorf("the specification has no %s", pattern)
		}
	}
}

func FuzzStrings(f *testing.F) {
	for _, s := range []string{
		"", "yes", "No", "~", "0o7", "1_000", "1e3", "12:30:45", "=", "<<", "-", "--", "a:", "a: b", "a #b", "2026-01-01", "5m", ".inf",
		"a\n", "\n", " a\nb", "a\n\n", "a \nb", "a\n---\nb", "\ta\n", "a\r\nb", `"'\`, "\x00", "\u2028", "a\n\u0085", "\ufeff", "a\n\tb",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		s = strings.ToValidUTF8(s, "?")
		var got struct {
			Map  map[string]any
			List []any
		}
		text := object{"map", map[string]string{"key": s}, "list", []string{s}}.String()
		if err := yaml.Unmarshal([]byte(text), &got); err != nil || got.Map["key"] != s || got.List[0] != s {
			t.Errorf("%q became %#v, %v:\n%s", s, got, err, text)
		}
	})
}
