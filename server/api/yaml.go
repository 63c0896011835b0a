package api

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"sync"

	yamlv2 "go.yaml.in/yaml/v2"
	yamlv3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

const (
	// maxExpanded limits the size of a YAML document after its aliases are replaced.
	maxExpanded = 2 * maxBody
	// Values and mappings count as that many bytes, because they take memory even if they are empty.
	nodeSize, mappingSize = 16, 128
)

// yamlToJSON converts a request body. The decoder limits the number of aliases, but not the length
// of the values that it decodes again for each of them.
func yamlToJSON(data []byte) ([]byte, error) {
	if hasTagDirective(data) {
		return nil, errors.New("yaml: the directive %TAG is not supported")
	}
	if bytes.ContainsRune(data, '&') && bytes.ContainsRune(data, '*') {
		var document yamlv3.Node // only this version exposes the syntax tree
		if err := yamlv3.Unmarshal(data, &document); err != nil {
			return nil, cmp.Or(yamlv2.Unmarshal(data, &onlySyntax{}), err) // upstream's wording
		}
		if expandedSize(&document, map[*yamlv3.Node]int64{}) > maxExpanded {
			return nil, errors.New("yaml: document contains excessive aliasing")
		}
	}
	return yaml.YAMLToJSON(data)
}

// tagDirective matches %TAG after each of YAML's line breaks.
var tagDirective = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[\r\n\x{85}\x{2028}\x{2029}\x{feff}])%TAG[ \t]`) })

// hasTagDirective reports whether a document defines a prefix of tags, which the parser copies for each value that uses it.
func hasTagDirective(data []byte) bool {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) { // UTF-16
		return bytes.Contains(data, []byte("%\x00T\x00A\x00G"))
	}
	return bytes.Contains(data, []byte("%TAG")) && tagDirective().Match(data)
}

// onlySyntax is a target for which a document is parsed, but not decoded.
type onlySyntax struct{}

func (*onlySyntax) UnmarshalYAML(func(any) error) error { return nil }

// expandedSize returns the size of a node without aliases. anchors has the sizes of the
// nodes before it that aliases can refer to.
func expandedSize(n *yamlv3.Node, anchors map[*yamlv3.Node]int64) int64 {
	if n.Kind == yamlv3.AliasNode {
		return cmp.Or(anchors[n.Alias], maxExpanded+1) // it is unknown if the node contains itself
	}
	size := nodeSize + int64(len(n.Value)+len(n.Tag)/16)
	if n.Kind == yamlv3.MappingNode {
		size += mappingSize
	}
	for _, child := range n.Content {
		size = min(size+expandedSize(child, anchors), maxExpanded+1)
	}
	if n.Anchor != "" {
		anchors[n] = size
	}
	return size
}
