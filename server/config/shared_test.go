package config

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/utils/ptr"

	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/proxy/overlay"
	"skiff/server/auth/authn"
	"skiff/server/auth/authn/oidc"
	"skiff/server/auth/authz"
	"skiff/server/cluster/join"
)

// TestAdopt merges the cluster's settings into those of a user who has set at most one flag.
func TestAdopt(t *testing.T) {
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	has := join.ServerJoinResponse{
		Store: "cluster", NotReadySeconds: ptr.To[int64](7), UnreachableSeconds: ptr.To[int64](8),
		Cluster: clusterinfo.Info{
			ClusterDomain: "shed", Overlay: "wireguard", NodeMonitorGracePeriod: 5 * time.Second,
			Servers: []string{"https://192.0.2.1:6443"}, ClientCA: p.Client.PEM(),
		}.ConfigMap().Data,
	}
	keys := []string{"cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "overlay", "node-monitor-grace-period", "default-not-ready-toleration-seconds", "default-unreachable-toleration-seconds"}
	for _, c := range []struct {
		set     string
		joining bool
		want    string
	}{
		{"", true, ""},
		{"", false, ""},
		{"cluster-domain", true, "cluster-domain: the cluster uses shed, remove your setting"},
		{"cluster-domain", false, "cluster-domain: the cluster uses shed, remove your setting"},
		{"overlay", true, "overlay: the cluster uses wireguard, remove your setting"},
		{"overlay", false, ""},
		{"default-unreachable-toleration-seconds", true, "default-unreachable-toleration-seconds: the cluster uses 8, remove your setting"},
		{"default-unreachable-toleration-seconds", false, ""},
	} {
		own := Config{ClusterDomain: "home", Overlay: overlay.VXLAN, NodeLoss: NodeLoss{MonitorGrace: time.Minute, NotReady: ptr.To[int64](300), Unreachable: ptr.To[int64](300)}}
		for _, key := range keys {
			if key != c.set {
				own.UnsetFlags = append(own.UnsetFlags, key)
			}
		}
		got := ""
		if err := own.MergeClusterSettings(has, c.joining); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%q set, joining %t: %q, want %q", c.set, c.joining, got, c.want)
		}
		if kept := own.Overlay == overlay.VXLAN; kept != (c.set == "overlay") {
			t.Errorf("%q set: the overlay is %s", c.set, own.Overlay)
		}
		if kept := *own.NodeLoss.Unreachable == 300; kept != strings.Contains(c.set, "unreachable") {
			t.Errorf("%q set: unreachable is %d s", c.set, *own.NodeLoss.Unreachable)
		}
	}
}

// TestSharedSettings checks that a joining server adopts the settings of the others, and that a
// conflicting setting is an error.
func TestSharedSettings(t *testing.T) {
	first := Config{
		ClusterDomain:  "cluster.local",
		Authentication: authn.Options{Anonymous: "false", OIDC: oidc.Issuer{URL: "https://id", ClientID: "skiff", UsernameClaim: "sub", RequiredClaims: map[string]string{"a": "b"}}},
		Admission:      Admission{PodSecurity: "restricted", Enable: []string{"AlwaysPullImages"}},
	}
	told, err := json.Marshal(first.SharedSettings())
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
		own := Config{ClusterDomain: "cluster.local", Admission: Admission{PodSecurity: "baseline"}, Authentication: authn.Options{OIDC: oidc.Issuer{UsernameClaim: "email"}}}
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
		{"reference/admission.md", "admission-control-config-file", func(f string) []error { return (&Admission{File: f}).validate() }},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", "docs", c.page))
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
