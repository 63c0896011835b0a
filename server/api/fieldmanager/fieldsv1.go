package fieldmanager

import (
	"encoding/json"
	"slices"
	"strings"
)

// maxDepth bounds the nesting of FieldsV1. It is more than objects can have.
const maxDepth = 1100

// parse returns the set that FieldsV1 describes.
func (b *builder) parse(raw []byte) set {
	start := len(b.nodes)
	if rest, _, ok := b.appendParsed(string(raw), maxDepth); ok && rest == "" {
		return slices.Clip(b.nodes[start:])
	}
	// Clients that decode and encode an object may change the order of its keys.
	b.nodes = b.nodes[:start]
	var content map[string]any
	if err := json.Unmarshal(raw, &content); err != nil {
		b.unusual = true
	}
	return b.fromContent(content)
}

// appendParsed reads the object at the start of s, if it is in the form that appendFields writes.
func (b *builder) appendParsed(s string, depth int) (rest string, m mark, ok bool) {
	if rest, ok = strings.CutPrefix(s, "{}"); ok {
		return rest, member, true
	}
	separator := "{"
	if rest, ok = strings.CutPrefix(s, `{".":{}`); ok {
		s, m, separator = rest, member, ","
	}
	var last element
	for ; depth > 0 && strings.HasPrefix(s, separator); separator = "," {
		e, value, ok := cutElement(s[1:])
		if !ok || last.compare(e) >= 0 {
			return "", m, false
		}
		last = e
		at := b.push(e)
		var own mark
		if s, own, ok = b.appendParsed(value, depth-1); !ok {
			return "", m, false
		}
		b.pop(at, own)
	}
	rest, ok = strings.CutPrefix(s, "}")
	return rest, m, ok && separator == ","
}

// cutElement reads a key and its colon.
func cutElement(s string) (e element, rest string, ok bool) {
	end, escaped := 1, false
	for ; end < len(s) && s[end] != '"'; end++ {
		if s[end] == '\\' {
			end++
			escaped = true
			if end < len(s) && s[end] != '"' {
				return e, "", false
			}
		}
	}
	if end+1 >= len(s) || s[0] != '"' || s[end+1] != ':' {
		return e, "", false
	}
	key := s[1:end]
	if escaped {
		key = strings.ReplaceAll(key, `\"`, `"`)
	}
	e, ok = elementOf(key)
	return e, s[end+2:], ok
}

func elementOf(key string) (element, bool) {
	if len(key) < 2 || key[1] != ':' || key[0] != byField && key[0] != byKey && key[0] != byValue {
		return element{}, false
	}
	return element{key[2:], key[0]}, true
}

// fromContent returns the set that decoded FieldsV1 describes.
func (b *builder) fromContent(content map[string]any) set {
	return b.build(func() { b.appendContent(content, maxDepth) })
}

func (b *builder) appendContent(content map[string]any, depth int) mark {
	if len(content) == 0 {
		return member
	}
	m := unmarked
	children := make([]item[map[string]any], 0, 8)
	for key, value := range content {
		child, isMap := value.(map[string]any)
		switch e, ok := elementOf(key); {
		case key == ".":
			m = member
		case ok && isMap && depth > 0:
			children = append(children, item[map[string]any]{e, child})
		default:
			b.unusual = true
		}
	}
	sortItems(b, children)
	for _, c := range children {
		at := b.push(c.element)
		b.pop(at, b.appendContent(c.value, depth-1))
	}
	return m
}

// appendFields appends a set as FieldsV1. m is the mark of its parent.
func appendFields(dst []byte, s set, m mark) []byte {
	if len(s) == 0 {
		return append(dst, "{}"...)
	}
	separator := byte('{')
	if m == member {
		dst, separator = append(dst, `{".":{}`...), ','
	}
	for ; len(s) > 0; separator = ',' {
		n, children, rest := s.cut()
		dst = appendEscaped(append(dst, separator, '"', n.kind, ':'), n.key)
		dst, s = appendFields(append(dst, '"', ':'), children, n.mark), rest
	}
	return append(dst, '}')
}

func appendEscaped(dst []byte, s string) []byte {
	const digits = "0123456789abcdef"
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// contentOf returns a set as decoded FieldsV1. m is the mark of its parent.
func contentOf(s set, m mark) map[string]any {
	content := map[string]any{}
	if m == member && len(s) > 0 {
		content["."] = map[string]any{}
	}
	for len(s) > 0 {
		n, children, rest := s.cut()
		content[string(rune(n.kind))+":"+n.key], s = contentOf(children, n.mark), rest
	}
	return content
}
