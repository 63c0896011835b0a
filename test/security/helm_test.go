package security

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"skiff/test/e2e/host"
)

// lookupTemplate keeps a password as most charts do, and prints a ConfigMap of its namespace without quotes.
const lookupTemplate = `
{{- $old := lookup "v1" "Secret" .Release.Namespace "password" }}
{{- if and .Release.IsUpgrade (not $old) }}{{ fail "provide the password" }}{{ end }}
{{- $cluster := (lookup "v1" "ServiceAccount" "kube-system" "any") }}
{{- $password := dig "data" "password" (randAlphaNum 16 | b64enc) $old }}
apiVersion: v1
kind: Secret
metadata: {name: password}
data: {password: {{ $password }}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: app
  annotations: {checksum: {{ sha256sum $password | quote }}, round: {{ quote .Values.round }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: app}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects:
- {kind: User, name: {{ lookup "v1" "ConfigMap" .Release.Namespace "input" | dig "data" "user" "app" }}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: output}
data:
  template: {{ tpl (lookup "v1" "ConfigMap" .Release.Namespace "input" | dig "data" "template" "none") . | quote }}
  text: {{ lookup "v1" "ConfigMap" .Release.Namespace "input" | dig "data" "text" "none" }}
  label: {{ lookup "v1" "Namespace" "" .Release.Namespace | dig "metadata" "annotations" "text" "none" }}
`

// TestHelmTenant checks that nothing that the tenant of a release's namespace can write decides what Helm does as
// the administrator.
func TestHelmTenant(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	h.Kubectl("create", "namespace", "shop")
	h.Kubectl("-n", "shop", "create", "role", "all", "--verb=*", "--resource=*.*")
	h.Kubectl("-n", "shop", "create", "rolebinding", "all", "--role=all", "--user=mallory")
	h.Kubectl("-n", "shop", "create", "secret", "generic", "values", "--from-literal=values={}")
	h.Kubectl("wait", "--for=create", "crd/helmcharts.helm.cattle.io", "crd/helmchartconfigs.helm.cattle.io")
	h.Kubectl("wait", "--for=condition=Established", "crd/helmcharts.helm.cattle.io", "crd/helmchartconfigs.helm.cattle.io")
	create(t, h, `{"apiVersion":"helm.cattle.io/v1","kind":"HelmChartConfig","metadata":{"namespace":"shop","name":"app"},"spec":{"valuesSecrets":[{"name":"later","keys":["a"],"ignoreUpdates":true}]}}`)
	create(t, h, fmt.Sprintf(`{"apiVersion":"helm.cattle.io/v1","kind":"HelmChart","metadata":{"namespace":"shop","name":"app"},
		"spec":{"chartContent":%q,"set":{"round":0},"valuesSecrets":[{"name":"values","keys":["values"]}]}}`, chartOf(t, lookupTemplate)))
	c := &tenantChart{t: t, h: h}
	c.await("Deployed")
	c.refusesWrites()

	password := h.Kubectl("-n", "shop", "get", "secret", "password", "-o", "jsonpath={.data}")
	c.mallory("create", "configmap", "input", "--from-literal=text=harmless")
	c.upgrade("Deployed")
	if got := h.Kubectl("-n", "shop", "get", "secret/password", "configmap/output", "-o", "jsonpath={.items[0].data} {.items[1].data.text}"); got != password+" harmless" {
		t.Errorf("after an upgrade: %s", got)
	}
	c.refusesInjections()

	h.Kubectl("-n", "shop", "annotate", "helmchart", "app", "skiff.io/trust-tenants=true")
	c.await("Deployed")
	c.mallory("label", "secret", "values", "a=b")
	h.Kubectl("delete", "namespace", "shop", "--timeout=2m")
}

type tenantChart struct {
	t     *testing.T
	h     *host.Host
	round int
}

func (c *tenantChart) mallory(args ...string) {
	c.t.Helper()
	c.h.Kubectl(append([]string{"--as=mallory", "-n", "shop"}, args...)...)
}

func (c *tenantChart) refusesWrites() {
	const record = "sh.helm.release.v1.app.v1"
	c.mallory("create", "secret", "generic", "sh.helm.release.v1.own.v1")
	c.mallory("label", "secret", "sh.helm.release.v1.own.v1", "owner=helm", "name=own")
	for _, args := range []string{
		"label --overwrite secret " + record + " status=failed",
		"label --overwrite secret " + record + " helmcharts.helm.cattle.io/configHash=x",
		"label secret " + record + " owner-",
		"patch secret " + record + ` -p {"stringData":{"release":"x"}}`,
		"patch secret " + record + ` -p {"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"gone","uid":"1"}]}}`,
		"delete secret " + record,
		"delete --raw /api/v1/namespaces/shop/secrets?labelSelector=name%3Dapp",
		"create secret generic sh.helm.release.v1.app.v2",
		"create configmap sh.helm.release.v1.app.v2",
		"label --overwrite secret sh.helm.release.v1.own.v1 name=app",
		`patch secret values -p {"stringData":{"values":"a"}}`,
		"delete secret values",
		"create secret generic later",
		"delete helmchart app",
		"delete helmchartconfig app",
		"delete --raw /apis/helm.cattle.io/v1/namespaces/shop/helmcharts",
		"annotate helmchart app skiff.io/trust-tenants=true",
		`patch helmchart app --subresource=status --type=merge -p {"status":{"release":null}}`,
	} {
		if r := c.h.Run("kubectl", strings.Fields("--as=mallory -n shop "+args)...); !strings.Contains(r.Stderr, "rights of the cluster's administrator") {
			c.t.Errorf("%s: %s", args, r.Stdout+r.Stderr)
		}
	}
}

func (c *tenantChart) refusesInjections() {
	const binding = "\n---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\n" +
		"roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}\nsubjects: [{kind: User, name: mallory}]\nmetadata:\n  name: taken\n  annotations:\n    "
	input := func(key, value string) {
		patch, _ := json.Marshal([]any{map[string]any{"op": "replace", "path": "/data", "value": map[string]string{key: value}}})
		c.mallory("patch", "configmap", "input", "--type=json", "-p", string(patch))
	}
	for _, attack := range []struct{ key, value, want string }{
		{"text", "a" + binding + "a: b\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: rest}\ndata:", "ClusterRoleBinding taken"},
		{"text", "a" + binding + "helm.sh/hook: pre-upgrade\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: rest}\ndata:", "ClusterRoleBinding taken"},
		{"text", "a\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: sh.helm.release.v1.app.v99}\nstringData:", "Secret sh.helm.release.v1.app.v99"},
		{"text", "a\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: later}\nstringData:", "Secret later"},
		// Helm reads a hook that begins with a brace as a stream of JSON; YAML ends after the first object.
		{"text", "a\n---\n" + `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"hook","annotations":{"helm.sh/hook":"pre-upgrade"}}}
{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"ClusterRoleBinding","metadata":{"name":"taken"},"subjects":[{"kind":"User","name":"mallory"}],
"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"cluster-admin"}}` + "\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: rest}\ndata:", "ClusterRoleBinding taken"},
		{"template", `{{ fail (lookup "v1" "Namespace" "" "kube-system" | toJson) }}`, "because of that also /api/v1/namespaces/kube-system"},
		{"user", "mallory", "ClusterRoleBinding app"},
		{"template", `{{ lookup "v1" "Secret" "kube-system" "" | toJson }}`, "/namespaces/kube-system/secrets"},
	} {
		input(attack.key, attack.value)
		c.upgrade(attack.want)
	}
	input("text", "harmless")
	c.upgrade("Deployed")
	c.mallory("annotate", "namespace", "shop", "text=a"+binding+"a: b")
	c.upgrade("ClusterRoleBinding taken")
	if r := c.h.Run("kubectl", "--as=mallory", "auth", "can-i", "list", "pods", "-A"); r.Stdout != "no\n" {
		c.t.Errorf("may the tenant list all pods? %s", r.Stdout+r.Stderr)
	}
}

// upgrade changes a value as the administrator, and waits for a text in the result.
func (c *tenantChart) upgrade(want string) {
	c.t.Helper()
	c.round++
	c.h.Kubectl("-n", "shop", "patch", "helmchart", "app", "--type=merge", "-p", fmt.Sprintf(`{"spec":{"set":{"round":%d}}}`, c.round))
	c.await(want)
}

func (c *tenantChart) await(want string) {
	c.t.Helper()
	eventually(c.t, want, func() error {
		got := c.h.Kubectl("-n", "shop", "get", "helmchart", "app", "-o", `jsonpath={range .status.conditions[?(@.type=="Deployed")]}{.observedGeneration} {.reason}: {.message}{end}`)
		if !strings.HasPrefix(got, fmt.Sprint(c.round+1, " ")) || !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	})
}

// chartOf returns a chart with one template, as an archive in base64.
func chartOf(t *testing.T, template string) string {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	files := tar.NewWriter(compressed)
	chart := fstest.MapFS{"app/Chart.yaml": {Data: []byte("{apiVersion: v2, name: app, version: 1.0.0}")}, "app/templates/all.yaml": {Data: []byte(template)}}
	if err := errors.Join(files.AddFS(chart), files.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(out.Bytes())
}
