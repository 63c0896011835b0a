package fieldmanager

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// set is a tree of field paths in one slice: each node is followed by its descendants, and siblings
// are sorted as in structured-merge-diff.
type set []node

type node struct {
	element
	mark mark
	// size is the number of descendants.
	size int32
}

// element is one step of a path. Its key is a field's name, or else JSON.
type element struct {
	key  string
	kind byte
}

// The kinds of elements are their prefixes in FieldsV1.
const (
	byField = 'f'
	byKey   = 'k'
	byValue = 'v'
)

// mark says whether a node's own path is in the set, or only those of its descendants.
type mark uint8

const (
	unmarked mark = iota
	// member marks a field that a manager owns, or that a write adds or modifies.
	member
	// removed marks a field that a write removes.
	removed
)

// cut returns the first node, its descendants and its later siblings.
func (s set) cut() (first node, children, rest set) {
	end := 1 + s[0].size
	return s[0], s[1:end], s[end:]
}

func (e element) compare(other element) int {
	switch {
	case e.kind != other.kind:
		return cmp.Compare(e.kind, other.kind)
	case e.kind == byField:
		return strings.Compare(e.key, other.key)
	}
	return compareJSON(e.key, other.key)
}

// compareJSON orders scalars, and objects of scalars, by their values rather than by their text.
func compareJSON(a, b string) int {
	if a == b {
		return 0
	}
	// i is the first difference, and token the start of the last string or value before it.
	i, token, text := 0, 0, false
	for escaped := false; i < len(a) && i < len(b) && a[i] == b[i]; i++ {
		if a[i] == '"' && !escaped {
			if text = !text; text {
				token = i
			}
		} else if a[i] == ':' && !text {
			token = i + 1
		}
		escaped = !escaped && a[i] == '\\'
	}
	x, isNumber := leadingNumber(a[token:])
	y, bothNumbers := leadingNumber(b[token:])
	switch {
	case text:
		return cmp.Or(strings.Compare(leadingString(a[token:]), leadingString(b[token:])), strings.Compare(a, b))
	case isNumber && bothNumbers && x != y:
		return cmp.Compare(x, y)
	case a[i:] == "}": // fewer keys
		return -1
	case b[i:] == "}":
		return 1
	}
	return strings.Compare(a, b)
}

func leadingString(s string) string {
	quoted, _ := strconv.QuotedPrefix(s)
	text, _ := strconv.Unquote(quoted) // Go knows all escapes that the library writes
	return text
}

func leadingNumber(s string) (int64, bool) {
	end := len(s) - len(strings.TrimLeft(s, "-0123456789"))
	if end == 0 {
		return 0, false
	}
	n, err := strconv.ParseInt(s[:end], 10, 64)
	return n, err == nil
}

// builder holds the nodes of all sets that one write needs.
type builder struct {
	nodes set
	// unusual is set for input that is left to the library.
	unusual bool
}

// push starts a node. Its descendants follow, and then a call of pop with the result.
func (b *builder) push(e element) int {
	if len(b.nodes) == cap(b.nodes) {
		// Double it: append grows a long slice by a quarter, and so allocates five times its final size.
		b.nodes = slices.Grow(b.nodes, len(b.nodes))
	}
	b.nodes = append(b.nodes, node{element: e})
	return len(b.nodes) - 1
}

// pop completes a node, or removes it if it contributes no path.
func (b *builder) pop(at int, m mark) {
	if size := len(b.nodes) - at - 1; size > 0 || m != unmarked {
		b.nodes[at].mark, b.nodes[at].size = m, int32(size)
	} else {
		b.nodes = b.nodes[:at]
	}
}

// build returns the nodes that add appends.
func (b *builder) build(add func()) set {
	start := len(b.nodes)
	add()
	return b.nodes[start:len(b.nodes):len(b.nodes)]
}

// operation says whether a path with these marks in two sets is in the result.
type operation func(x, y mark) bool

func without(x, y mark) bool     { return x == member && y == unmarked }
func conflicting(x, y mark) bool { return x == member && y == member }
func updatedBy(x, y mark) bool   { return y == member || without(x, y) }

// combine returns the result of an operation on two sets.
func (b *builder) combine(x, y set, op operation) set {
	return b.build(func() { b.appendCombined(x, y, op) })
}

func (b *builder) appendCombined(x, y set, op operation) {
	onlyX, onlyY := op(member, unmarked), op(unmarked, member)
	for len(x) > 0 || len(y) > 0 && onlyY {
		order := -1
		if len(x) == 0 {
			order = 1
		} else if len(y) > 0 {
			order = x[0].compare(y[0].element)
		}
		var first, second node
		var xs, ys set
		if order >= 0 {
			second, ys, y = y.cut()
			first.element = second.element
		}
		if order <= 0 {
			first, xs, x = x.cut()
		}
		if order < 0 && !onlyX || order > 0 && !onlyY {
			continue
		}
		at := b.push(first.element)
		b.appendCombined(xs, ys, op)
		b.pop(at, memberIf(op(first.mark, second.mark)))
	}
}

func memberIf(ok bool) mark {
	if ok {
		return member
	}
	return unmarked
}
