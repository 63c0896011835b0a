package crd

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/yaml"

	"skiff/internal/host/memory"
	"skiff/store"
)

// everyFeature has each way in which a field can matter although an object does not have it.
const everyFeature = `{type: object, x-kubernetes-validations: [{rule: "!has(self.status) || self.metadata.name != 'b'"}], properties: {
status: {type: object, default: {phase: {}}, properties: {phase: {type: object, properties: {name: {type: string, default: new}}}, other: {type: string}}},
spec: {type: object, required: [size], oneOf: [{required: [ports]}, {required: [byName]}],
  allOf: [{x-kubernetes-validations: [{rule: "!has(self.open)"}]}],
  x-kubernetes-validations: [
    {rule: "!has(self.with__dash__dash) || self.?deep.?er.?est.orValue('') != 'a'", messageExpression: "'in ' + self.?namespace.orValue('none')"},
    {rule: "self == oldSelf"}, {rule: "!has(self.ports)", fieldPath: .pointed}, {rule: "!has(self.byName)", fieldPath: "['it\\'s']"}],
  properties: {
    size: {type: integer, minimum: 1}, with-dash: {type: boolean}, namespace: {type: string}, pointed: {type: string}, "it's": {type: string},
    choice: {type: object, not: {required: [a, b]}, anyOf: [{properties: {a: {enum: [b]}}}, {required: [c]}],
      properties: {a: {type: string}, b: {type: string}, c: {type: string}}},
    deep: {type: object, properties: {er: {type: object, properties: {est: {type: string}, unused: {type: string}}}}},
    ports: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [port, protocol], items: {type: object, required: [port],
      properties: {port: {type: integer}, protocol: {type: string, default: TCP}, name: {type: string, enum: [a]}}}},
    byName: {type: object, additionalProperties: {type: object, x-kubernetes-validations: [{rule: "self == oldSelf"}],
      properties: {a: {type: string, nullable: true}, b: {x-kubernetes-int-or-string: true}}}},
    open: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {
      closed: {type: object, properties: {a: {type: string}}}, shut: {type: object, properties: {a: {type: string}}}}},
    template: {type: object, x-kubernetes-embedded-resource: true, properties: {spec: {type: object, properties: {a: {type: string}}}}}}}}}`

// rareRules has rules only where most objects have no value.
const rareRules = `{type: object, properties: {spec: {type: object, properties: {a: {type: string}, b: {type: integer}, c: {type: boolean},
list: {type: array, items: {type: object, additionalProperties: {type: string, x-kubernetes-validations: [{rule: "self != 'a'"}]}}}}}}}`

// generator makes values with a few of a schema's fields.
type generator struct {
	*rand.Rand
	// faults makes some of them invalid, which mostly keeps rules from being evaluated.
	faults bool
}

// value returns a new value, or one that has parts of old.
func (g generator) value(s *apiextensionsv1.JSONSchemaProps, old any) (value any) {
	switch {
	case old != nil && g.IntN(4) == 0:
		return runtime.DeepCopyJSONValue(old)
	case g.faults && g.IntN(20) == 0:
		return randomValue(g.Rand, 2)
	case len(s.Enum) > 0:
		_ = utiljson.Unmarshal(s.Enum[g.IntN(len(s.Enum))].Raw, &value) // it is valid
		return value
	case s.Items != nil:
		before, _ := old.([]any)
		list := make([]any, 1+g.IntN(4)/3)
		for i := range list {
			list[i] = g.value(s.Items.Schema, append(slices.Clip(before), nil, nil)[i])
		}
		return list
	case s.Type == "object":
		before, _ := old.(map[string]any)
		return g.object(s, before)
	case s.Type == "string":
		return []string{"a", "b"}[g.IntN(2)]
	case s.Type == "boolean":
		return g.IntN(2) == 0
	}
	return g.Int64N(3)
}

func (g generator) object(s *apiextensionsv1.JSONSchemaProps, old map[string]any) map[string]any {
	obj := map[string]any{}
	if s.AdditionalProperties != nil && s.AdditionalProperties.Schema != nil {
		obj["a"] = g.value(s.AdditionalProperties.Schema, old["a"])
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		likely := old[name] != nil || name == "spec" || slices.Contains(s.Required, name)
		if property := s.Properties[name]; likely && (!g.faults || g.IntN(10) > 0) || g.IntN(len(s.Properties)+3) < 2 {
			obj[name] = g.value(&property, old[name])
		}
	}
	return obj
}

// outcome returns all that a version does with a stored object and an update of it. version is called for each step.
func outcome(ctx context.Context, version func() *version, sent, stored map[string]any) (results []string) {
	note := func(step string, values ...any) {
		js, _ := json.Marshal(values)
		results = append(results, step+" "+string(js))
	}
	noteErrors := func(step string, errs field.ErrorList) {
		for _, e := range errs {
			results = append(results, step+" "+e.Error())
		}
	}
	value, _ := json.Marshal(stored)
	decoded, err := version().Decode(value)
	note("read", decoded, err != nil)
	if js, copied := version().AppendJSON(nil, value, 1); copied {
		want, _ := json.Marshal(decoded)
		if got := strings.Replace(string(js), `"resourceVersion":"1",`, "", 1); got != string(want) {
			note("wrongly copied", got)
		}
	}
	obj, old := &unstructured.Unstructured{Object: runtime.DeepCopyJSON(sent)}, &unstructured.Unstructured{Object: decoded}
	unknown, invalid := version().pruneRequest(obj)
	if note("prune", unknown, invalid != nil); err == nil && invalid == nil {
		version().setDefaults(obj)
		note("default", obj.Object)
		noteErrors("create", version().validate(ctx, obj))
		noteErrors("update", version().validateUpdate(ctx, obj, old))
		noteErrors("status", version().validateStatus(ctx, obj, old))
	}
	slices.Sort(results)
	return results
}

// compareSubsets compares the subsets of each version of a definition with its whole schema.
func compareSubsets(t *testing.T, s *server, crd *apiextensionsv1.CustomResourceDefinition, rounds int) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	crd.Status.AcceptedNames = crd.Spec.Names
	value, err := crd.Marshal()
	check(err)
	_, err = s.store.Txn(t.Context(), store.Op{Key: prefix + crd.Name, Value: value, Expect: store.AnyRevision})
	check(err)
	d, err := decodeDefinition(value, 1)
	check(err)
	for _, v := range crd.Spec.Versions {
		fresh := func() *version { return newResource(s.manager, d).versions[crd.Spec.Group+"/"+v.Name] }
		whole, growing, r := fresh(), fresh(), rand.New(rand.NewPCG(1, 2))
		stored, _ := storedSchema(value, v.Name)
		all, err := compileSchema(stored, need{whole: true})
		check(err)
		whole.compiled.Store(&memory.WorkingSet{Limit: math.MaxInt}, all)
		for round := range rounds {
			g := generator{r, round%2 == 1}
			old := g.object(v.Schema.OpenAPIV3Schema, nil)
			obj := g.object(v.Schema.OpenAPIV3Schema, old)
			for _, o := range []map[string]any{obj, old} {
				o["apiVersion"], o["kind"], o["metadata"] = whole.apiVersion, whole.kind.Kind, map[string]any{"name": "a", "uid": "1"}
			}
			subset := fresh // as if it were dropped after each step
			if round%3 > 0 {
				subset = func() *version { return growing }
			} else {
				growing = fresh()
			}
			// Some of upstream's errors depend on the order of maps.
			got := outcome(t.Context(), subset, obj, old)
			if lacking, extra := differences(got, func() []string { return outcome(t.Context(), func() *version { return whole }, obj, old) }); lacking != nil || extra != nil {
				t.Fatalf("%s: the update of %v to %v lacks\n%q\nand has\n%q", v.Name, old, obj, lacking, extra)
			}
		}
	}
}

// differences returns the results that want always has and got lacks, and those that only got has.
func differences(got []string, want func() []string) (lacking, extra []string) {
	drop := func(list []string, f func(string) bool) []string {
		return append([]string(nil), slices.DeleteFunc(list, f)...)
	}
	next := want()
	lacking, extra = drop(slices.Clone(next), func(r string) bool { return slices.Contains(got, r) }), slices.Clone(got)
	for range 100 {
		lacking = drop(lacking, func(r string) bool { return !slices.Contains(next, r) })
		if extra = drop(extra, func(r string) bool { return slices.Contains(next, r) }); lacking == nil && extra == nil {
			break
		}
		next = want()
	}
	return lacking, extra
}

// TestSubsets compares subsets with whole schemas. SKIFF_DEFINITIONS can name a directory with further definitions in JSON.
func TestSubsets(t *testing.T) {
	s := newServer(t)
	run := func(name string, manifest []byte, rounds int) {
		t.Run(name, func(t *testing.T) {
			var d apiextensionsv1.CustomResourceDefinition
			if err := yaml.Unmarshal(manifest, &d); err != nil {
				t.Fatal(err)
			}
			compareSubsets(t, s, &d, rounds)
		})
	}
	for name, schema := range map[string]string{"every feature": everyFeature, "rare rules": rareRules} {
		run(name, fmt.Appendf(nil, `{metadata: {name: widgets.example.com}, spec: {group: example.com, names: {plural: widgets, kind: Widget},
versions: [{name: v1, storage: true, schema: {openAPIV3Schema: %s}}]}}`, schema), 150)
	}
	if dir := os.Getenv("SKIFF_DEFINITIONS"); dir != "" {
		files, _ := filepath.Glob(dir + "/*.json") // the pattern is valid
		for _, file := range files {
			manifest, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			run(filepath.Base(file), manifest, 30)
		}
	}
}

// TestSubsetsGrow checks that fields which earlier objects did not have are validated, and are not pruned.
func TestSubsetsGrow(t *testing.T) {
	s := newServer(t)
	s.define(`versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {
a: {type: integer}, b: {type: integer, maximum: 1}, c: {type: integer}, d: {type: integer}}}}}]`)
	s.must("POST", widgets("v1"), widget("v1", "a", "a: 1"))
	if code, body := s.do("PATCH", widgets("v1")+"/a", "b: 2"); !strings.Contains(body, "less than or equal to 1") {
		t.Errorf("got %d %s", code, body)
	}
	s.must("PATCH", widgets("v1")+"/a", "c: 2")
	if got := newServerOn(t, s.store).must("GET", widgets("v1")+"/a", ""); got["a"] != 1.0 || got["c"] != 2.0 {
		t.Errorf("after a restart: %v", got)
	}
}
