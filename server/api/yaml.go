package api

import (
	"bytes"
	"errors"

	goyaml "go.yaml.in/yaml/v2"
	"sigs.k8s.io/yaml"
)

// yamlToJSON converts a request body. The parser limits the number of aliases, but not the length
// of the strings that they repeat.
func yamlToJSON(data []byte) ([]byte, error) {
	if bytes.ContainsRune(data, '&') && bytes.ContainsRune(data, '*') {
		var document any
		if err := goyaml.Unmarshal(data, &document); err != nil {
			return nil, err
		}
		if expandedSize(document) > 2*maxBody {
			return nil, errors.New("yaml: document contains excessive aliasing")
		}
	}
	return yaml.YAMLToJSON(data)
}

// expandedSize returns a lower bound for the length of a decoded document as JSON.
func expandedSize(value any) int64 {
	size := int64(1)
	switch value := value.(type) {
	case string:
		size += int64(len(value))
	case []any:
		for _, v := range value {
			size += expandedSize(v)
		}
	case map[any]any:
		for k, v := range value {
			size += expandedSize(k) + expandedSize(v)
		}
	}
	return size
}
