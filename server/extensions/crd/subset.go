package crd

import (
	"bytes"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apiserver/pkg/cel"

	"skiff/internal/kube/protofield"
)

// subset says which part of a schema is compiled. Large schemas describe several pod templates with ten thousand fields,
// of which objects have a few dozen, and a field without a value has no effect, unless it has a default or a rule names it.
// The nil subset is the whole schema.
type subset struct {
	// kept has the properties of which a part is compiled, and omitted those that are left out.
	kept    map[string]*subset
	omitted []string // sorted
	// items is for the items of a list, and additional for the values of a map.
	items, additional *subset
}

// covers reports whether the subset has the schemas of all fields of a value.
func (s *subset) covers(value any) bool {
	if s == nil {
		return true
	}
	switch value := value.(type) {
	case []any:
		return s.items == nil || !slices.ContainsFunc(value, func(item any) bool { return !s.items.covers(item) })
	case map[string]any:
		for name, field := range value {
			part, kept := s.kept[name]
			if !kept {
				if _, omitted := slices.BinarySearch(s.omitted, name); omitted {
					return false
				}
				part = s.additional
			}
			if !part.covers(field) {
				return false
			}
		}
	}
	return true
}

// Further field numbers of generated.proto.
const (
	fieldDescription = 4 // of JSONSchemaProps
	fieldDefault     = 8
	fieldItems       = 24
	fieldAllOf       = 25
	fieldAdditional  = 30
	fieldEmbedded    = 39
	fieldListMapKeys = 41
	fieldRules       = 44

	fieldItemSchema       = 1 // of JSONSchemaPropsOrArray
	fieldAdditionalSchema = 2 // of JSONSchemaPropsOrBool
	fieldRaw              = 1 // of JSON
	fieldMessage          = 2 // of ValidationRule
)

// need is what a part of a schema has to be good for.
type need struct {
	// whole means any value.
	whole  bool
	values []any
	// before is what was compiled for earlier values, if anything.
	before *subset
	// named has the rules and list keys above, which refer to fields by their names.
	named [][]byte
	// resource is set for the root of an object.
	resource bool
}

// extraction counts what extract has kept.
type extraction struct{ schemas, rules, omitted int }

// extract returns the part of an encoded JSONSchemaProps that meets a need, without descriptions.
func (e *extraction) extract(schema []byte, n need) ([]byte, *subset) {
	e.schemas++
	n = e.inspect(schema, n)
	var out, spare []byte
	s, before := &subset{}, n.before
	if before == nil {
		before = &subset{}
	}
	protofield.Each(schema, func(number protowire.Number, body, whole []byte) {
		switch number {
		case fieldDescription:
		case fieldItems:
			out, s.items = e.appendWrapped(out, number, body, fieldItemSchema, n.below(before.items, n.before != nil, itemsOf(n.values)))
		case fieldAdditional:
			out, s.additional = e.appendWrapped(out, number, body, fieldAdditionalSchema, n.below(before.additional, n.before != nil, valuesOf(n.values)))
		case fieldProperties:
			if name, below, ok := n.property(body, before); ok {
				out = e.appendProperty(out, s, body, below)
			} else {
				s.omitted, spare = append(s.omitted, name), body
			}
		default:
			out = append(out, whole...)
		}
	})
	if len(s.kept) == 0 && spare != nil { // an object without any properties is another type
		s.omitted = s.omitted[:len(s.omitted)-1]
		out = e.appendProperty(out, s, spare, n.below(nil, false, nil))
	}
	e.omitted += len(s.omitted)
	slices.Sort(s.omitted)
	return out, s.simplified()
}

// simplified returns nil if nothing is left out.
func (s *subset) simplified() *subset {
	for _, part := range s.kept {
		if part != nil {
			return s
		}
	}
	if s.omitted == nil && s.items == nil && s.additional == nil {
		return nil
	}
	return s
}

// inspect adds what a schema itself needs.
func (e *extraction) inspect(schema []byte, n need) need {
	n.named = slices.Clip(n.named)
	protofield.Each(schema, func(number protowire.Number, body, whole []byte) {
		switch number {
		case fieldDefault:
			var value any
			n.whole = n.whole || json.Unmarshal(protofield.First(body, fieldRaw), &value) != nil
			n.values = append(slices.Clip(n.values), value)
		case fieldEmbedded:
			n.resource = n.resource || protofield.True(whole)
		case fieldRules:
			e.rules++
			n.named = append(n.named, protofield.Without(body, fieldMessage))
		case fieldListMapKeys, fieldAllOf: // which can have rules
			n.named = append(n.named, body)
		}
	})
	return n
}

// below returns the need for a part of a schema. If that was compiled before, it must not get smaller.
func (n need) below(before *subset, compiled bool, values []any) need {
	return need{whole: n.whole || compiled && before == nil, values: values, before: before, named: n.named}
}

// property returns the name in an entry of the properties, and whether and how it is needed.
func (n need) property(entry []byte, before *subset) (name string, below need, ok bool) {
	name = string(protofield.First(entry, fieldKey))
	var values []any
	for _, value := range n.values {
		fields, _ := value.(map[string]any)
		if field, ok := fields[name]; ok {
			values = append(values, field)
		}
	}
	part, kept := before.kept[name]
	below = n.below(part, kept, values)
	below.whole = below.whole || n.resource && (name == "apiVersion" || name == "kind" || name == "metadata")
	return name, below, below.whole || kept || values != nil || n.names(name) || protofield.First(protofield.First(entry, fieldValue), fieldDefault) != nil
}

// names reports whether a rule may refer to a property. Too many are harmless.
func (n need) names(property string) bool {
	if len(n.named) == 0 {
		return false
	}
	escaped, ok := cel.Escape(property) // a fieldPath can have other names too, with escapes of its own
	return !ok || slices.ContainsFunc(n.named, func(text []byte) bool {
		return bytes.Contains(text, []byte(property)) || bytes.Contains(text, []byte(escaped))
	})
}

// hasRules reports whether any part of an encoded JSONSchemaProps has a validation rule.
func hasRules(schema []byte) (found bool) {
	protofield.Each(schema, func(number protowire.Number, body, _ []byte) {
		switch number {
		case fieldRules:
			found = true
		case fieldItems:
			found = found || hasRules(protofield.First(body, fieldItemSchema))
		case fieldAdditional:
			found = found || hasRules(protofield.First(body, fieldAdditionalSchema))
		case fieldProperties:
			found = found || hasRules(protofield.First(body, fieldValue))
		}
	})
	return found
}

func (e *extraction) appendProperty(dst []byte, s *subset, entry []byte, n need) []byte {
	if s.kept == nil {
		s.kept = map[string]*subset{}
	}
	dst, s.kept[string(protofield.First(entry, fieldKey))] = e.appendWrapped(dst, fieldProperties, entry, fieldValue, n)
	return dst
}

// appendWrapped appends a field whose message has a schema in the field inner.
func (e *extraction) appendWrapped(dst []byte, number protowire.Number, message []byte, inner protowire.Number, n need) (_ []byte, s *subset) {
	out := protofield.Without(message, inner)
	if schema := protofield.First(message, inner); schema != nil {
		schema, s = e.extract(schema, n)
		out = protofield.Append(out, inner, schema)
	}
	return protofield.Append(dst, number, out), s
}

func itemsOf(lists []any) (all []any) {
	for _, list := range lists {
		items, _ := list.([]any)
		all = append(all, items...)
	}
	return all
}

func valuesOf(objects []any) (all []any) {
	for _, object := range objects {
		fields, _ := object.(map[string]any)
		for _, value := range fields {
			all = append(all, value)
		}
	}
	return all
}
