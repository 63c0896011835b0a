package k3s

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the table of flags in docs/getting-started/k3s.md")

func readDoc(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestTables checks the tables against the reference of Skiff's flags.
func TestTables(t *testing.T) {
	reference := readDoc(t, "../../../docs/reference/cli.md")
	isFlag := func(name string) bool {
		return strings.Contains(reference, "| `--"+name+"`") || strings.Contains(reference, "| `--"+name+" ")
	}
	tables := []table{keys()}
	for _, k := range componentKeys() {
		tables = append(tables, flagsOf(strings.Fields(k.names)[0]))
	}
	for _, rows := range tables {
		var seen []string
		for _, k := range rows {
			for name := range strings.FieldsSeq(k.names) {
				if slices.Contains(seen, name) {
					t.Errorf("%s has two rows", name)
				}
				if seen = append(seen, name); k.hint == "" && !isFlag(name) {
					t.Errorf("%s has no hint, and is not a flag of Skiff", name)
				}
			}
			for _, m := range regexp.MustCompile("`--([a-z0-9-]+)").FindAllStringSubmatch(k.hint, -1) {
				if !isFlag(m[1]) {
					t.Errorf("the hint of %s names --%s", k.names, m[1])
				}
			}
		}
	}
	for _, v := range variables() {
		if _, known := keys().find(v.key); !known {
			t.Errorf("%s sets the unknown flag %s", v.name, v.key)
		}
	}
}

// TestGuide checks that the guide has a row for each hint.
func TestGuide(t *testing.T) {
	const path, header = "../../../docs/getting-started/k3s.md", "| flag of k3s | Skiff |\n|---|---|\n"
	var hints []string
	names := map[string][]string{}
	add := func(prefix string, rows table) {
		for _, k := range slices.DeleteFunc(rows, func(k key) bool { return k.hint == "" }) {
			if names[k.hint] == nil {
				hints = append(hints, k.hint)
			}
			for name := range strings.FieldsSeq(k.names) {
				names[k.hint] = append(names[k.hint], "`"+prefix+name+"`")
			}
		}
	}
	add("", keys())
	add("disable: ", parts())
	var rows []string
	for _, hint := range hints {
		rows = append(rows, "| "+strings.Join(names[hint], ", ")+" | "+hint+" |\n")
	}
	slices.Sort(rows)
	guide := readDoc(t, path)
	before, rest, found := strings.Cut(guide, header)
	if !found {
		t.Fatalf("%s has no table that begins with %q", path, header)
	}
	want := before + header + strings.Join(rows, "") + regexp.MustCompile(`^(\|.*\n)*`).ReplaceAllString(rest, "")
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if guide != want {
		t.Errorf("%s is out of date: go test ./internal/migrate/k3s -run TestGuide -update", path)
	}
}

func TestCronInterval(t *testing.T) {
	for schedule, want := range map[string]string{
		"0 */12 * * *": "12h", "*/30 * * * *": "30m", "15 3 * * *": "24h", "0 0 * * 0": "168h", "@hourly": "1h", "@every 90m": "90m", "0 3,15 * * 1-5": "", "": "",
	} {
		if got := cronInterval(schedule); got != want {
			t.Errorf("%q: got %q, want %q", schedule, got, want)
		}
	}
}

func TestAdd(t *testing.T) {
	p := &Plan{Config: map[string]any{}}
	p.Add("k3s", "enable", "traefik", "gateway-api")
	p.Add("k3s", "cluster-dns", "10.43.0.53")
	p.Add("a Service", "cluster-dns", "10.43.0.10")
	p.Add("a HelmChart", "disable", "ingress")
	if got, want := string(p.ConfigYAML()), "\ncluster-dns: 10.43.0.53\ndisable:\n- ingress\nenable:\n- gateway-api\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s", got)
	}
}
