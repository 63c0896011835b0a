package configfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/kube/configfile"
)

func TestCheckKubeconfig(t *testing.T) {
	const valid = `apiVersion: v1
kind: Config
clusters: [{name: collector, cluster: {server: "https://collector.example/events"}}]
users: [{name: skiff, user: {token: SECRET}}]
contexts: [{name: it, context: {cluster: collector, user: skiff}}]
current-context: it
`
	path := filepath.Join(t.TempDir(), "webhook.yaml")
	for _, c := range []struct{ before, after, want string }{
		{"", "", ""},
		{", user: skiff", "", ""}, // a webhook without credentials
		{"user: skiff", "user: skif", `: context it: there is no user "skif"`},
		{"cluster: collector", "cluster: office", `: context it: there is no cluster "office"`},
		{"current-context: it", "current-context: that", `: current-context: there is no context "that"`},
		{"current-context: it\n", "", ": current-context is missing"},
		{"https://", "", `: cluster collector: server: invalid URL "collector.example/events", expected https://HOST/PATH`},
		{`server: "https://collector.example/events"`, "", ": cluster collector: server: it is missing"},
		{"kind: Config", "kind: ConfigMap", ": expected a kubeconfig (kind Config), got kind ConfigMap"},
		{"[{", "{", ": yaml: line 2: did not find expected key"},
		{valid, "", " is empty"},
	} {
		if err := os.WriteFile(path, []byte(strings.Replace(valid, c.before, c.after, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		var got string
		if err := configfile.CheckKubeconfig(path); err != nil {
			got = strings.TrimPrefix(err.Error(), path)
		}
		if got != c.want {
			t.Errorf("%s -> %s: got %s, want %s", c.before, c.after, got, c.want)
		}
	}
}
