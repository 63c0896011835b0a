package server

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/server/auth/authn"
	"skiff/server/auth/authn/oidc"
	"skiff/server/auth/authz"
)

// TestSharedSettings checks that a joining server adopts the settings of the others, and that a
// conflicting setting is an error.
func TestSharedSettings(t *testing.T) {
	first := Config{
		ClusterDomain:  "cluster.local",
		Authentication: authn.Options{Anonymous: "false", OIDC: oidc.Issuer{URL: "https://id", ClientID: "skiff", UsernameClaim: "sub", RequiredClaims: map[string]string{"a": "b"}}},
		Admission:      AdmissionConfig{PodSecurity: "restricted", Enable: []string{"AlwaysPullImages"}},
	}
	told, err := json.Marshal(first.shared())
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, s := range first.common() {
		all = append(all, s.keys...)
	}
	for _, c := range []struct {
		set     string
		changes bool
		want    string
	}{
		{"", false, ""},
		{"pod-security", false, "pod-security: the cluster uses a different value, remove your setting"},
		{"pod-security", true, ""},
		{"oidc-groups-claim", false, "oidc-issuer-url: the cluster uses a different value, remove your setting"},
	} {
		var has map[string]json.RawMessage
		if err := json.Unmarshal(told, &has); err != nil {
			t.Fatal(err)
		}
		own := Config{ClusterDomain: "cluster.local", Admission: AdmissionConfig{PodSecurity: "baseline"}, Authentication: authn.Options{OIDC: oidc.Issuer{UsernameClaim: "email"}}}
		a := settingsMerge{canDiffer: c.changes, unset: slices.DeleteFunc(slices.Clone(all), func(k string) bool { return k == c.set })}
		own.mergeSharedSettings(&a, has)
		got := ""
		if err := errors.Join(a.errs...); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s set: got %s\nwant %s", c.set, got, c.want)
		}
		want := "restricted:latest"
		if c.set == "pod-security" {
			want = "baseline:latest"
		}
		if got := own.Admission.options.PodSecurity.Defaults.Enforce.String(); got != want {
			t.Errorf("%s set: pod security %s, want %s", c.set, got, want)
		}
		if own.Authentication.Anonymous != "false" || !slices.Equal(own.Admission.Enable, first.Admission.Enable) {
			t.Errorf("%s set: %+v", c.set, own)
		}
	}
}

// TestDocumentedFiles parses the examples of upstream's configuration files in the documentation.
func TestDocumentedFiles(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "office.yaml")
	if err := os.WriteFile(kubeconfig, []byte("apiVersion: v1\nkind: Config\nclusters: [{name: it, cluster: {server: 'https://office'}}]\ncontexts: [{name: it, context: {cluster: it}}]\ncurrent-context: it\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		page, flag string
		read       func(file string) []error
	}{
		{"guides/authentication.md", "authentication-config", func(f string) []error { return (&authn.Options{File: f}).Validate("cluster.local") }},
		{"guides/authentication.md", "authorization-config", func(f string) []error { return (&authz.Options{File: f}).Validate() }},
		{"reference/admission.md", "admission-control-config-file", func(f string) []error { return (&AdmissionConfig{File: f}).validate() }},
	} {
		text, err := os.ReadFile(filepath.Join("..", "docs", c.page))
		if err != nil {
			t.Fatal(err)
		}
		_, rest, found := strings.Cut(string(text), "```yaml "+c.flag+"\n")
		block, _, _ := strings.Cut(rest, "```")
		file := filepath.Join(t.TempDir(), c.flag)
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(block, "/etc/skiff/office.yaml", kubeconfig)), 0o600); err != nil || !found {
			t.Fatalf("%s: %t, %v", c.flag, found, err)
		}
		if err := errors.Join(c.read(file)...); err != nil {
			t.Errorf("%s: %v", c.flag, err)
		}
	}
}
