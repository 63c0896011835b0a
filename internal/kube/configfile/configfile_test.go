package configfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"skiff/internal/kube/configfile"

	"k8s.io/apiserver/pkg/apis/audit"
	upstream "k8s.io/apiserver/pkg/audit"
)

func TestDecode(t *testing.T) {
	const head = "apiVersion: audit.k8s.io/v1\nkind: Policy\n"
	for text, want := range map[string]string{
		head + "rules: [{level: Metadata}]\n":                        "",
		head + "rules: [{level: None, verb: [get]}]\n":               `unknown field "rules[0].verb"`,
		head + "rules: []\nrule: []\nstages: []\n":                   `[unknown field "rule", unknown field "stages"]`,
		head + "rules: [\n":                                          "yaml: line 3: did not find expected node content",
		"apiVersion: v1\nkind: ConfigMap\n":                          `expected apiVersion audit.k8s.io/v1 and kind Policy, got "v1" and "ConfigMap"`,
		"apiVersion: audit.k8s.io/v2\nkind: Policy\n":                `expected apiVersion audit.k8s.io/v1 and kind Policy, got "audit.k8s.io/v2" and "Policy"`,
		"apiVersion: audit.k8s.io/__internal\nkind: Policy\n":        `expected apiVersion audit.k8s.io/v1 and kind Policy, got "audit.k8s.io/__internal" and "Policy"`,
		"kind: Policy\n":                                             `expected apiVersion audit.k8s.io/v1 and kind Policy, got "" and "Policy"`,
		"# nothing\n":                                                `expected apiVersion audit.k8s.io/v1 and kind Policy, got "" and ""`,
		`{"apiVersion": "audit.k8s.io/v1", "kind": "Policy"}` + "\n": "",
	} {
		var got string
		if err := configfile.Decode(upstream.Scheme, []byte(text), &audit.Policy{}); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%sgot  %s\nwant %s", text, got, want)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	if _, err := configfile.Read(path); !os.IsNotExist(err) {
		t.Errorf("got %v", err)
	}
	if err := os.WriteFile(path, []byte(" \n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := configfile.Read(path); err == nil || err.Error() != path+" is empty" {
		t.Errorf("got %v", err)
	}
}

func TestUnmarshal(t *testing.T) {
	for text, want := range map[string]string{
		"a: b\n":       "",
		"a: b\nc: d\n": `unknown field "c"`,
		"a: b\na: d\n": `yaml: unmarshal errors: line 2: key "a" already set in map`,
		"a: [\n":       "yaml: line 1: did not find expected node content",
	} {
		var into struct {
			A string `json:"a"`
		}
		var got string
		if err := configfile.Unmarshal([]byte(text), &into); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%sgot  %s\nwant %s", text, got, want)
		}
	}
}
