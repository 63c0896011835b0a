package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"skiff/internal/migrate/k3s"
)

// TestK3sSettings converts the boxes in testdata/k3s. Their file want has the result; -update rewrites it.
func TestK3sSettings(t *testing.T) {
	paths, _ := filepath.Glob("testdata/k3s/*.txtar")
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			archive, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			root, want := t.TempDir(), &archive.Files[len(archive.Files)-1]
			writeBox(t, root, archive.Files[:len(archive.Files)-1])
			got := strings.ReplaceAll(convertBox(t, root), root, "")
			if *update {
				want.Data = []byte(got)
				if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want.Data) {
				t.Errorf("run with -update and see the difference; got:\n%s", got)
			}
		})
	}
}

func writeBox(t *testing.T, root string, files []txtar.File) {
	t.Helper()
	for _, f := range files {
		path, content := filepath.Join(root, f.Name), strings.ReplaceAll(string(f.Data), "$ROOT", root)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if link, ok := strings.CutSuffix(path, ".link"); ok && err == nil {
			err = os.Symlink(strings.TrimSpace(content), link)
		} else if err == nil {
			err = os.WriteFile(path, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// convertBox returns the report, the files and the configuration. It checks that Skiff accepts that after k3s is gone.
func convertBox(t *testing.T, root string) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SKIFF_CONFIG", os.DevNull)
	t.Setenv("SKIFF_DATA_DIR", root+"/var/lib/skiff")
	node, err := k3s.InstalledIn(root)
	check(err)
	parse := func(text []byte) error {
		values, err := parseConfig("k3s", text)
		if err == nil {
			_, err = parseSettings(journalFor(node, "", 0).Role, values)
		}
		return err
	}
	plan, err := node.Plan(k3s.Target{DataDir: root + "/var/lib/skiff", ConfigDir: root + "/etc/skiff"})
	check(err)
	check(plan.Check(parse))
	var out strings.Builder
	for _, l := range append(plan.Settings, plan.Skipped...) {
		fmt.Fprintf(&out, "%-8s %s => %s\n", l.Outcome, l.What, l.Text)
	}
	if strings.Contains(out.String(), "s3cret") {
		t.Errorf("the report shows a secret:\n%s", &out)
	}
	for _, f := range plan.Files {
		fmt.Fprintf(&out, "\n%s %s", f.Kind, f.To)
		if f.Link != "" {
			fmt.Fprintf(&out, " -> %s", f.Link)
		}
		if f.Present {
			out.WriteString(" (present)")
		}
		out.WriteString(strings.TrimRight(strings.ReplaceAll("\n"+string(f.Content), "\n", "\n\t"), "\n\t"))
		check(f.Copy())
		check(f.Copy())
	}
	for _, dir := range []string{node.DataDir, root + "/etc/rancher"} {
		check(os.RemoveAll(dir))
	}
	for _, f := range plan.Files {
		_, err := os.Stat(f.To)
		check(err)
	}
	check(parse(plan.ConfigYAML()))
	return out.String() + "\n" + string(plan.ConfigYAML())
}
