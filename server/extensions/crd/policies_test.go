package crd

import (
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

func TestIsPolicy(t *testing.T) {
	for _, tt := range []struct {
		kind, labels, schema string
		want                 bool
	}{
		{"Lock", "{}", "{properties: {spec: {properties: {a: {}, targetRefs: {type: array}}}}}", true},
		{"Lock", "{gateway.networking.k8s.io/policy: Direct}", "{}", true},
		{"SecurityPolicy", "{}", "{x-kubernetes-preserve-unknown-fields: true}", true},
		{"Widget", "{}", "{x-kubernetes-preserve-unknown-fields: true}", false},
		{"ClusterPolicy", "{}", "{properties: {spec: {description: targetRef, properties: {rules: {properties: {targetRef: {}}}}}}}", false},
	} {
		var from apiextensionsv1.CustomResourceDefinition
		text := "{metadata: {labels: " + tt.labels + "}, spec: {names: {kind: " + tt.kind + "}, versions: [{name: v1, schema: {openAPIV3Schema: " + tt.schema + "}}]}}"
		if err := yaml.UnmarshalStrict([]byte(text), &from); err != nil {
			t.Fatal(err)
		}
		value, _ := from.Marshal()
		if d, err := decodeDefinition(value, 1); err != nil || d.isPolicy != tt.want {
			t.Errorf("%s: want %t, %v", text, tt.want, err)
		}
	}
}
