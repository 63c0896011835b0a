package crd

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"

	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apimachinery/pkg/runtime"
)

var someNames = []string{"a", "b", "metadata", `"<\`}

func randomSchema(r *rand.Rand, depth int) *structuralschema.Structural {
	s := &structuralschema.Structural{}
	s.Nullable, s.XPreserveUnknownFields, s.XEmbeddedResource = r.IntN(2) == 0, r.IntN(2) == 0, r.IntN(20) == 0
	if r.IntN(8) == 0 {
		s.Default.Object = "default"
	}
	switch kind := r.IntN(5); {
	case depth == 0:
	case kind == 0:
		s.Items = randomSchema(r, depth-1)
	case kind == 1:
		s.AdditionalProperties = &structuralschema.StructuralOrBool{Bool: true}
	case kind == 2:
		s.AdditionalProperties = &structuralschema.StructuralOrBool{Structural: randomSchema(r, depth-1)}
	default:
		s.Properties = map[string]structuralschema.Structural{}
		for range 3 {
			s.Properties[someNames[r.IntN(len(someNames))]] = *randomSchema(r, depth-1)
		}
	}
	return s
}

func randomValue(r *rand.Rand, depth int) any {
	switch kind := r.IntN(6); {
	case kind == 0:
		return nil
	case kind == 1 || depth == 0:
		return []any{`}],":\`, int64(1), true, ""}[r.IntN(4)]
	case kind == 2:
		return []any{randomValue(r, depth-1), randomValue(r, depth-1)}[:r.IntN(3)]
	}
	obj := map[string]any{}
	for range r.IntN(3) {
		obj[someNames[r.IntN(len(someNames))]] = randomValue(r, depth-1)
	}
	return obj
}

// TestUnchanged compares the scanner with upstream's algorithms.
func TestUnchanged(t *testing.T) {
	r, copied := rand.New(rand.NewPCG(1, 2)), 0
	const rounds = 20_000
	for range rounds {
		c := &compiled{structural: &structuralschema.Structural{Properties: map[string]structuralschema.Structural{"spec": *randomSchema(r, 3)}}}
		c.outline = newOutline(c.structural, &c.embeds)
		obj := map[string]any{"kind": "A", "metadata": map[string]any{"name": "a"}, "spec": randomValue(r, 3)}
		js, _ := json.Marshal(obj)
		if c.outline.unchanged(js[:r.IntN(len(js))], true) {
			t.Fatalf("a part of %s is accepted", js)
		}
		if !c.outline.unchanged(js, true) {
			continue
		}
		copied++
		read := runtime.DeepCopyJSON(obj)
		_, err := c.prune(read, pruneOptions{stored: true})
		if defaulting.Default(read, c.structural); err != nil || !reflect.DeepEqual(read, obj) {
			schema, _ := json.Marshal(c.structural.ToKubeOpenAPI())
			t.Fatalf("%s becomes %v with the schema %s: %v", js, read, schema, err)
		}
	}
	if copied < rounds/4 {
		t.Errorf("only %d of %d objects are copied", copied, rounds)
	}
}
