package fieldmanager

import (
	"maps"

	"skiff/server/api/typeconverter"
)

// appendOwned appends the fields below a value of an apply configuration, and returns the mark of
// the value's own path. It also checks the value against its type.
func (b *builder) appendOwned(s scope, t *typeconverter.Type, v any) mark {
	if !allows(t, v) {
		b.unusual = true
		return unmarked
	}
	switch v := v.(type) {
	case map[string]any:
		s.ignored = s.ignored || t.Map.Atomic
		children := make([]item[any], 0, 8)
		for key, child := range v {
			children = append(children, item[any]{element{key, byField}, child})
		}
		sortItems(b, children)
		for _, c := range children {
			child := b.enter(s, c.element)
			m := b.appendOwned(child, t.Map.Of(c.key), c.value)
			b.leave(child, memberIf(m == member || t.Map.Field(c.key) == nil))
		}
		return memberIf(t.Map.Atomic || len(v) == 0)
	case []any:
		if t.List.Atomic {
			for _, value := range v {
				b.appendOwned(scope{ignored: true}, t.List.Elem, value)
			}
			return member
		}
		children := b.items(t.List, v)
		sortItems(b, children)
		for _, c := range children {
			child := b.enter(s, c.element)
			b.appendOwned(child, t.List.Elem, c.value)
			b.leave(child, member)
		}
		return unmarked
	}
	return member
}

// merge returns a live value with a valid configuration applied to it. It modifies neither, and the
// result shares parts of both.
func (b *builder) merge(t *typeconverter.Type, live, config any) any {
	liveMap, _ := live.(map[string]any)
	liveList, _ := live.([]any)
	switch {
	case len(liveMap) > 0 && t.Map != nil && !t.Map.Atomic:
		b.requireSameForm(live, config)
		b.unusual = b.unusual || config == nil // the library may prune the fields that nobody owns
		configMap, _ := config.(map[string]any)
		out := maps.Clone(liveMap)
		for key, v := range configMap {
			out[key] = b.merge(t.Map.Of(key), liveMap[key], v)
		}
		return out
	case len(liveList) > 0 && t.List != nil && !t.List.Atomic:
		b.requireSameForm(live, config)
		b.unusual = b.unusual || config == nil && (t.Map != nil || t.Scalar != "")
		configList, _ := config.([]any)
		return b.mergeLists(t.List, b.items(t.List, liveList), b.items(t.List, configList))
	}
	return config
}

// mergeLists keeps the order of both lists. New items come as late as possible.
func (b *builder) mergeLists(t *typeconverter.List, live, config []item[any]) []any {
	index := make(map[element]int, len(config))
	for i, c := range config {
		index[c.element] = i
	}
	out, next := make([]any, 0, max(len(live), len(config))), 0
	for _, l := range live {
		i, shared := index[l.element]
		if !shared {
			out = append(out, l.value)
			continue
		}
		if i < next { // a duplicate, or another order
			b.unusual = true
			return nil
		}
		for _, c := range config[next:i] {
			out = append(out, c.value)
		}
		out, next = append(out, b.merge(t.Elem, l.value, config[i].value)), i+1
	}
	for _, c := range config[next:] {
		out = append(out, c.value)
	}
	return out
}

// fits reports whether a set has no paths into atomic values. It has some if a schema has changed
// since it was recorded.
func fits(t *typeconverter.Type, s set) bool {
	for t != nil && len(s) > 0 {
		n, children, rest := s.cut()
		switch s = rest; {
		case n.kind == byField && t.Map != nil:
			if t.Map.Atomic || len(children) > 0 && !fits(t.Map.Of(n.key), children) {
				return false
			}
		case n.kind != byField && t.List != nil:
			if t.List.Atomic || !fits(t.List.Elem, children) {
				return false
			}
		}
	}
	return true
}
