package oracle

import (
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// generator makes random choices.
type generator struct{ *rand.Rand }

func newGenerator(seed int) generator { return generator{rand.New(rand.NewPCG(1, uint64(seed)))} }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func oneOf[T any](g generator, values ...T) T { return values[g.IntN(len(values))] }

// copyOf returns a deep copy of one of the objects.
func (g generator) copyOf(list []object) object { return runtime.DeepCopyJSON(oneOf(g, list...)) }

func readYAML(t *testing.T, file string, into any) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = yaml.UnmarshalStrict(text, into)
	}
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

// schemaParts is the content of testdata/schemas.yaml.
type schemaParts struct {
	// Scalars are complete schemas. The keywords in Objects, Maps and Lists are added to schemas of that type.
	Scalars, Objects, Maps, Lists []object
	// Roots are keywords for the root, and Mistakes keywords that are wrong in most places.
	Roots, Mistakes []object
}

// schemaGenerator makes random schemas, and values that mostly fit them.
type schemaGenerator struct {
	generator
	*schemaParts
}

var propertyNames = []string{"a", "b", "c", "name", "x-y", "namespace"}

// rootSchema returns the schema of a version. It has the fields for the scale subresource, for field
// selectors and for the rules of schemaParts.Roots.
func (g schemaGenerator) rootSchema() object {
	root, spec, status := g.properties(1), g.objectSchema(3), g.objectSchema(2)
	maps.Copy(spec["properties"].(object), object{"replicas": object{"type": "integer"}, "color": object{"type": "string"}})
	maps.Copy(status["properties"].(object), object{"replicas": object{"type": "integer"}, "selector": object{"type": "string"}})
	if g.oneIn(6) && status["required"] == nil {
		status["default"] = object{}
	}
	maps.Copy(root["properties"].(object), object{"spec": spec, "status": status})
	return g.with(root, g.Roots)
}

// with sometimes adds keywords to a schema.
func (g schemaGenerator) with(s object, keywords []object) object {
	if g.oneIn(3) {
		maps.Copy(s, g.copyOf(keywords))
	}
	return s
}

func (g schemaGenerator) properties(depth int) object {
	properties := object{}
	s := object{"type": "object", "properties": properties}
	for range 1 + g.IntN(3) {
		name := oneOf(g.generator, propertyNames...)
		if properties[name] = g.schema(depth - 1); g.oneIn(15) {
			s["required"] = []any{name}
		}
	}
	return s
}

func (g schemaGenerator) objectSchema(depth int) object {
	return g.with(g.properties(depth), g.Objects)
}

func (g schemaGenerator) schema(depth int) (s object) {
	switch kind := g.IntN(12); {
	case depth <= 0 || kind < 5:
		s = g.copyOf(g.Scalars)
	case kind < 7:
		s = g.objectSchema(depth)
	case kind == 7:
		s = g.with(object{"type": "object", "maxProperties": 3.0, "additionalProperties": g.schema(depth - 1)}, g.Maps)
	case kind == 8:
		s = object{"type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true}
	case kind == 9:
		s = g.with(object{"type": "array", "maxItems": 3.0, "items": g.schema(depth - 1)}, g.Lists)
	case kind == 10:
		s = g.with(object{"type": "array", "maxItems": 3.0, "x-kubernetes-list-type": "set", "items": object{"type": "string"}}, g.Lists)
	default:
		s = g.with(g.listMapSchema(depth), g.Lists)
	}
	if g.oneIn(8) {
		s["nullable"] = true
	}
	return s
}

// listMapSchema returns a list with one key, or with a second one that has a default.
func (g schemaGenerator) listMapSchema(depth int) object {
	item, keys := g.properties(depth), []any{"name"}
	item["properties"].(object)["name"], item["required"] = object{"type": "string"}, []any{"name"}
	if g.oneIn(3) {
		item["properties"].(object)["port"], keys = object{"type": "integer", "default": 1.0}, append(keys, "port")
	}
	return object{"type": "array", "maxItems": 3.0, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": keys, "items": item}
}

// subschemas returns a schema and all that it contains.
func subschemas(s object) []object {
	all := []object{s}
	properties, _ := s["properties"].(object)
	inner := []any{s["items"], s["additionalProperties"]}
	for _, name := range union(properties, nil) {
		inner = append(inner, properties[name])
	}
	for _, v := range inner {
		if sub, ok := v.(object); ok {
			all = append(all, subschemas(sub)...)
		}
	}
	return all
}

// spoiled returns a copy of a schema that is probably not structural, or otherwise invalid.
func (g schemaGenerator) spoiled(root object) object {
	root = runtime.DeepCopyJSON(root)
	for range 1 + g.IntN(2) {
		s := oneOf(g.generator, subschemas(root)...)
		if keys := union(s, nil); g.oneIn(6) && len(keys) > 0 {
			delete(s, oneOf(g.generator, keys...))
		} else {
			maps.Copy(s, g.copyOf(g.Mistakes))
		}
	}
	return root
}

// evolved returns a copy of a schema in which some scalars have other constraints, defaults or types,
// so that stored objects may be invalid.
func (g schemaGenerator) evolved(root object) object {
	root = runtime.DeepCopyJSON(root)
	for _, s := range subschemas(root) {
		properties, _ := s["properties"].(object)
		for _, name := range []string{"a", "b", "c"} {
			if old, ok := properties[name].(object); ok && g.oneIn(2) {
				if next := g.copyOf(g.Scalars); next["type"] == old["type"] || g.oneIn(6) {
					properties[name] = next
				}
			}
		}
		if s["maxItems"] != nil && g.oneIn(3) {
			s["maxItems"] = 1.0
		}
		if s["type"] == "string" && s["default"] == nil && g.oneIn(6) {
			s["minLength"] = 4.0
		}
	}
	return root
}

// value returns a value for a schema. Now and then, it has unknown fields, nulls and wrong types.
func (g schemaGenerator) value(s object) any {
	switch typ := s["type"]; {
	case s["x-kubernetes-int-or-string"] == true && !g.oneIn(20):
		return oneOf[any](g.generator, 1, "one")
	case g.oneIn(50) || typ == nil:
		return oneOf[any](g.generator, nil, nil, nil, "one", 1, 1.5, true, object{"a": nil, "b": 1}, object{"c": object{}}, []any{1, nil})
	case typ == "object":
		return g.object(s)
	case typ == "array":
		list := []any{}
		for range g.IntN(3) {
			list = append(list, g.value(s["items"].(object)))
		}
		return list
	case typ == "boolean":
		return g.oneIn(2)
	case s["example"] != nil && !g.oneIn(8):
		return s["example"]
	case typ == "string":
		return oneOf(g.generator, "one", "one", "one", "six", "six", "two", "three", "<é>")
	case typ == "number" && g.oneIn(2):
		return oneOf(g.generator, 0.5, 1.5, 1e21)
	}
	return oneOf(g.generator, 1, 1, 1, 2, 2, 2, 2, 3, 0)
}

func (g schemaGenerator) object(s object) object {
	obj := object{}
	properties, _ := s["properties"].(object)
	required, _ := s["required"].([]any)
	for _, name := range union(properties, nil) {
		if !g.oneIn(3) || (name == "replicas" || slices.Contains(required, any(name))) && !g.oneIn(4) {
			obj[name] = g.value(properties[name].(object))
		}
	}
	if additional, ok := s["additionalProperties"].(object); ok {
		obj[oneOf(g.generator, propertyNames...)] = g.value(additional)
	}
	if s["x-kubernetes-embedded-resource"] == true && !g.oneIn(12) {
		obj["apiVersion"], obj["kind"] = "v1", "Pod"
		obj["metadata"] = oneOf(g.generator, object{}, object{"name": "a"}, object{"unknown": 1}, object{"labels": object{"a": "b"}}, object{"name": "a/b"})
	}
	if g.oneIn(25) || s["x-kubernetes-preserve-unknown-fields"] == true && g.oneIn(2) {
		obj["unknown"] = g.value(nil)
	}
	return obj
}

// fits reports whether a value and all that it contains have the types of a schema, or are null, and
// whether the items of maps and sets have keys.
func fits(schema, value any) bool {
	s, _ := schema.(object)
	typ, _ := s["type"].(string)
	if s["x-kubernetes-int-or-string"] == true {
		typ = "integer string"
	}
	if typ == "" || value == nil {
		return true
	}
	switch v := value.(type) {
	case object:
		properties, _ := s["properties"].(object)
		for name, inner := range v {
			if !fits(properties[name], inner) || !fits(s["additionalProperties"], inner) {
				return false
			}
		}
		return typ == "object"
	case []any:
		keyed := s["x-kubernetes-list-type"] == "map" || s["x-kubernetes-list-type"] == "set"
		return typ == "array" && !slices.ContainsFunc(v, func(item any) bool {
			fields, isObject := item.(object)
			return !fits(s["items"], item) || keyed && (item == nil || isObject && fields["name"] == nil)
		})
	case string:
		return strings.HasSuffix(typ, "string")
	case bool:
		return typ == "boolean"
	}
	return typ == "number" || strings.HasPrefix(typ, "integer")
}
