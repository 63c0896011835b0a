package fieldmanager

import (
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"

	"skiff/server/api/typeconverter"
)

// item is a value in a list or map, with the element that leads to it.
type item[T any] struct {
	element
	value T
}

// sortItems sorts items by element. Duplicates have rules of their own.
func sortItems[T any](b *builder, items []item[T]) {
	slices.SortFunc(items, func(x, y item[T]) int { return x.compare(y.element) })
	for i := 1; i < len(items); i++ {
		b.unusual = b.unusual || items[i].element == items[i-1].element
	}
}

// zip returns the elements in two sorted lists, each with both values. absent replaces a missing
// one.
func zip[T any](xs, ys []item[T], absent T) iter.Seq2[element, [2]T] {
	return func(yield func(element, [2]T) bool) {
		for len(xs) > 0 || len(ys) > 0 {
			order := -1
			if len(xs) == 0 {
				order = 1
			} else if len(ys) > 0 {
				order = xs[0].compare(ys[0].element)
			}
			e, values := element{}, [2]T{absent, absent}
			if order <= 0 {
				e, values[0], xs = xs[0].element, xs[0].value, xs[1:]
			}
			if order >= 0 {
				e, values[1], ys = ys[0].element, ys[0].value, ys[1:]
			}
			if !yield(e, values) {
				return
			}
		}
	}
}

// keyOf returns the element for an item of a list with keys. get returns one of the item's fields,
// or absent.
func (b *builder) keyOf(l *typeconverter.List, get func(*typeconverter.Field) any) element {
	key := append(make([]byte, 0, 64), '{')
	for _, name := range l.Keys {
		var f *typeconverter.Field
		if l.Elem != nil && l.Elem.Map != nil {
			f = l.Elem.Map.Field(name)
		}
		if f == nil {
			b.unusual = true
			continue
		}
		value := get(f)
		if value == absent {
			if value = f.Default; value == nil {
				continue
			}
		}
		if len(key) > 1 {
			key = append(key, ',')
		}
		key = b.appendScalar(append(appendEscaped(append(key, '"'), name), '"', ':'), value)
	}
	b.unusual = b.unusual || len(key) == 1
	return element{string(append(key, '}')), byKey}
}

// valueOf returns the element for an item of a set.
func (b *builder) valueOf(value any) element {
	return element{string(b.appendScalar(make([]byte, 0, 64), value)), byValue}
}

// appendScalar appends the same JSON as structured-merge-diff.
func (b *builder) appendScalar(dst []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(dst, v, 10)
	case bool:
		return strconv.AppendBool(dst, v)
	case string:
		if !strings.ContainsFunc(v, func(r rune) bool { return r < ' ' || r > '~' || r == '<' || r == '>' || r == '&' }) {
			return append(appendEscaped(append(dst, '"'), v), '"')
		}
		if js, err := json.Marshal(v); err == nil && !strings.ContainsAny(v, "\b\f\ufffd") {
			return append(dst, js...)
		}
	}
	b.unusual = true
	return dst
}
