package translate

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// object is a YAML mapping: keys and values in turn, in the order in which people write them. Empty values are left
// out, unless they are behind a pointer. The API's Go types would add empty fields, sort them, and triple this program.
type object []any

// noted is a value with a comment above its key.
type noted struct {
	comment string
	value   any
}

// plain matches strings that no version of YAML takes for something else, apart from keywords.
var (
	plain    = regexp.MustCompile(`^([A-Za-z/_]|--?[A-Za-z]|\d+[KMG]i$|\d+m$)[\w./@=+-]*(:[\w./@=+-]+)*$`)
	keywords = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}
)

// nodeOf returns nil for an empty value.
func nodeOf(value any) *yaml.Node {
	if n := anyNode(value); n.Kind != 0 && (len(n.Content) > 0 || reflect.ValueOf(value).Kind() == reflect.Pointer || n.Kind == yaml.ScalarNode && !reflect.ValueOf(value).IsZero()) {
		return n
	}
	return nil
}

func anyNode(value any) *yaml.Node {
	switch v := value.(type) {
	case nil:
		return &yaml.Node{}
	case object:
		return mappingNode(v)
	case map[string]string:
		var o object
		for _, key := range slices.Sorted(maps.Keys(v)) {
			o = append(o, key, new(v[key]))
		}
		return mappingNode(o)
	case string:
		return stringNode(v)
	}
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return &yaml.Node{}
		}
		return anyNode(v.Elem().Interface())
	case reflect.Slice:
		n, width := &yaml.Node{Kind: yaml.SequenceNode}, 0
		for i := range v.Len() {
			item := anyNode(v.Index(i).Interface())
			if width += len(item.Value) + 2; item.Kind != yaml.ScalarNode || item.Style == yaml.LiteralStyle {
				width += lineWidth
			}
			n.Content = append(n.Content, item)
		}
		if width < lineWidth {
			n.Style = yaml.FlowStyle
		}
		return n
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(value)}
}

// lineWidth is the room for a list in one line.
const lineWidth = 80

func mappingNode(o object) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for pair := range slices.Chunk(o, 2) {
		key, value := stringNode(pair[0].(string)), pair[1]
		if note, ok := value.(noted); ok {
			key.HeadComment, value = note.comment, note.value
		}
		if child := nodeOf(value); child != nil {
			n.Content = append(n.Content, key, child)
		}
	}
	return n
}

func stringNode(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	switch {
	case strings.Contains(s, "\n") && !strings.ContainsAny(s[:1], " \t\n") && !strings.ContainsAny(s, "\u0085\u2028\u2029"):
		n.Style = yaml.LiteralStyle
	case strings.ContainsAny(s, `"\`) && !strings.ContainsAny(s, "'\n\u0085\u2028\u2029"):
		n.Style = yaml.SingleQuotedStyle
	case !plain.MatchString(s) || slices.Contains(keywords, strings.ToLower(s)):
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

func (o object) String() string {
	var b strings.Builder
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if err := encoder.Encode(mappingNode(o)); err != nil {
		panic(err) // nodes from above are valid
	}
	return b.String()
}
