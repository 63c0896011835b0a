package apiextensions

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestPathWithoutSchema checks that definitions on which upstream's validation panics are refused with a hint.
func TestPathWithoutSchema(t *testing.T) {
	const open = `type: object, properties: {spec: {type: object, additionalProperties: true}}`
	for name, version := range map[string]string{
		"selectable field": `selectableFields: [{jsonPath: .spec.a.b}], schema: {openAPIV3Schema: {` + open + `}}`,
		"field of a rule":  `schema: {openAPIV3Schema: {` + open + `, x-kubernetes-validations: [{rule: "true", fieldPath: .spec.a.b}]}}`,
	} {
		d := &definition{}
		d.Generation = 1 // the spec has changed
		if err := yaml.UnmarshalStrict([]byte(`spec: {versions: [{name: v1, `+version+`}]}`), d); err != nil {
			t.Fatal(err)
		}
		for _, errs := range []any{validateDefinition(t.Context(), d), validateDefinitionUpdate(t.Context(), d, &definition{})} {
			if !strings.Contains(fmt.Sprint(errs), "refers to a field with a schema") {
				t.Errorf("%s: %v", name, errs)
			}
		}
	}
}

// TestOldSchemaExcusesFaults checks that an update may keep a fault that new definitions must not have.
func TestOldSchemaExcusesFaults(t *testing.T) {
	withSet := func(generation int, mapType string) *definition {
		d := &definition{}
		if err := yaml.UnmarshalStrict(fmt.Appendf(nil, `{metadata: {name: things.example.com, resourceVersion: "1", generation: %d},
spec: {group: example.com, scope: Cluster, names: {plural: things, kind: Thing}, versions: [{name: v1, storage: true, schema: {openAPIV3Schema:
{type: object, properties: {set: {type: array, x-kubernetes-list-type: set, items: {type: object, x-kubernetes-map-type: %s}}}}}}]}}`, generation, mapType), d); err != nil {
			t.Fatal(err)
		}
		defaultDefinition(d)
		return d
	}
	for old, allowed := range map[string]bool{"granular": true, "atomic": false} {
		if errs := validateDefinitionUpdate(t.Context(), withSet(2, "granular"), withSet(1, old)); (len(errs) == 0) != allowed {
			t.Errorf("after %s items: %v", old, errs)
		}
	}
}
