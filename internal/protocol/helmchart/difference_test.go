package helmchart

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func TestUnexplained(t *testing.T) {
	object := func(kind, namespace, rest string) string {
		version := map[string]string{"RoleBinding": "rbac.authorization.k8s.io/v1", "HelmChart": "helm.cattle.io/v1"}[kind]
		if version == "" {
			version = "v1"
		}
		return "{apiVersion: " + version + ", kind: " + kind + ", metadata: {name: a, namespace: '" + namespace + "'}, " + rest + "}\n"
	}
	pod := func(spec string) string { return object("Pod", "shop", "spec: {"+spec+"}") }
	secret := func(meta, data string) string {
		return strings.Replace(object("Secret", "shop", "data: {"+data+"}"), "name: a", meta, 1)
	}
	for _, tt := range []struct {
		name, namespace, with, without string
		allowed                        bool
	}{
		{"a password is kept", "shop", object("Secret", "shop", "data: {a: b, c: d}"), object("Secret", "shop", "data: {a: x}"), true},
		{"a Secret is copied", "shop", object("Secret", "shop", "data: {}"), "", true},
		{"an object exists already", "shop", "", object("Namespace", "", ""), true},
		{"a checksum", "shop", pod("template: {annotations: {sum: a}}"), pod("template: {}"), true},
		{"a variable", "shop", pod("env: [{value: a}]"), pod("env: [{value: b}]"), true},
		{"a random name", "shop", strings.Replace(pod(""), "name: a", "name: b", 1), pod(""), true},
		{"the CA of a webhook", "shop", object("Hook", "", "hooks: [{caBundle: a}]"), object("Hook", "", "hooks: [{caBundle: b}]"), true},

		{"a Secret, by input from elsewhere", "", object("Secret", "shop", ""), "", false},
		{"a command, by input from elsewhere", "", pod("command: [a]"), pod("command: [b]"), false},
		{"an object without a namespace", "", object("Hook", "", "url: a"), object("Hook", "", "url: b"), false},
		{"a record by its name", "shop", secret("name: sh.helm.release.v1.app.v99", ""), secret("name: a", ""), false},
		{"a record by its labels", "shop", secret("name: a, labels: {owner: helm}", ""), secret("name: a", ""), false},
		{"a Secret with settings is added", "shop", secret("name: values", ""), secret("name: a", ""), false},
		{"a Secret with settings is changed", "shop", secret("name: values", "a: b"), secret("name: values", "a: c"), false},
		{"an endpoint", "shop", object("Endpoints", "shop", "ip: a"), object("Endpoints", "shop", "ip: b"), false},
		{"a Secret elsewhere", "shop", object("Secret", "other", "data: {a: b}"), object("Secret", "other", "data: {a: x}"), false},
		{"a further object", "shop", pod(""), "", false},
		{"an object twice", "shop", pod("") + pod(""), pod(""), false},
		{"a further field", "shop", pod("hostNetwork: true"), pod(""), false},
		{"a field is cut off", "shop", pod(""), pod("runAsNonRoot: true"), false},
		{"a field is overridden", "shop", pod("hostPID: true"), pod("hostPID: false"), false},
		{"a string becomes an object", "shop", pod("a: {b: c}"), pod("a: b"), false},
		{"a further item", "shop", pod("add: [a, b]"), pod("add: [a]"), false},
		{"a subject", "shop", object("RoleBinding", "shop", "subjects: [mallory]"), object("RoleBinding", "shop", "subjects: [a]"), false},
		{"a chart", "shop", object("HelmChart", "shop", "chart: evil"), object("HelmChart", "shop", "chart: a"), false},
		{"a label outside", "shop", object("Namespace", "", "labels: {enforce: privileged}"), object("Namespace", "", "labels: {}"), false},
	} {
		parse := func(text string) (all []*unstructured.Unstructured) {
			for line := range strings.Lines(text) {
				o := &unstructured.Unstructured{}
				if err := yaml.Unmarshal([]byte(line), o); err != nil {
					t.Fatal(err)
				}
				all = append(all, o)
			}
			return all
		}
		if o := Unexplained(parse(tt.with), parse(tt.without), tt.namespace, func(_, name string) bool { return name == "values" }); (o == nil) != tt.allowed {
			t.Errorf("%s: got %v", tt.name, o)
		}
	}
}
