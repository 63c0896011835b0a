package crd

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"sync"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/util/jsonpath"

	"skiff/server/registry"
	"skiff/server/registry/table"
)

type column = apiextensionsv1.CustomResourceColumnDefinition

// printer returns the columns of a version's Table, and the function that fills a row.
func printer(columns []column) ([]table.Column, func(registry.Object) []any) {
	if len(columns) == 0 {
		columns = []column{{Name: "Age", Type: "date", Description: table.Age().Description, JSONPath: ".metadata.creationTimestamp"}}
	}
	columns = columns[:len(parsePaths(columns))]
	headers := []table.Column{table.Name()}
	for _, c := range columns {
		headers = append(headers, table.Column{
			Name: c.Name, Type: c.Type, Format: c.Format, Priority: c.Priority,
			Description: cmp.Or(c.Description, "Custom resource definition column (in JSONPath format): "+c.JSONPath),
		})
	}
	// A path keeps state while it is evaluated, and should not take memory when it is not.
	pool := &sync.Pool{New: func() any { paths := parsePaths(columns); return &paths }}
	return headers, func(obj registry.Object) []any {
		paths := pool.Get().(*[]*jsonpath.JSONPath)
		defer pool.Put(paths)
		cells := append(make([]any, 0, len(headers)), obj.GetName())
		for i, path := range *paths {
			cells = append(cells, cell(path, columns[i].Type, content(obj)))
		}
		return cells
	}
}

// parsePaths returns the paths of the columns before the first one that is malformed. Like
// upstream, validation only checks their first character.
func parsePaths(columns []column) (paths []*jsonpath.JSONPath) {
	for _, c := range columns {
		path := jsonpath.New(c.Name).AllowMissingKeys(true)
		if path.Parse("{"+c.JSONPath+"}") != nil {
			break
		}
		paths = append(paths, path)
	}
	return paths
}

// cell returns the first value at the path, or nil if there is none of the column's type.
func cell(path *jsonpath.JSONPath, typ string, obj map[string]any) any {
	results, err := path.FindResults(obj)
	if err != nil || len(results) == 0 || len(results[0]) == 0 {
		return nil
	}
	value := results[0][0].Interface()
	if typ != "string" {
		return typedCell(typ, value)
	}
	var text strings.Builder
	if path.PrintResults(&text, []reflect.Value{reflect.ValueOf(value)}) != nil {
		return nil
	}
	return text.String()
}

func typedCell(typ string, value any) any {
	switch v := value.(type) {
	case int64:
		if typ == "integer" || typ == "number" {
			return v
		}
	case float64:
		if typ == "integer" {
			return int64(v)
		} else if typ == "number" {
			return v
		}
	case bool:
		if typ == "boolean" {
			return v
		}
	case string:
		if typ == "date" {
			var t metav1.Time
			if t.UnmarshalQueryParameter(v) != nil {
				return "<invalid>"
			}
			return table.Since(t)
		}
	}
	return nil
}

// selectable returns the names of a version's selectable fields, and the function that reads them.
func selectable(declared []apiextensionsv1.SelectableField) ([]string, func(registry.Object) fields.Set) {
	names := make([]string, len(declared))
	for i, f := range declared {
		names[i] = strings.TrimPrefix(f.JSONPath, ".")
	}
	return names, func(obj registry.Object) fields.Set {
		set := fields.Set{}
		for _, name := range names {
			set[name] = ""
			if value, _, _ := unstructured.NestedFieldNoCopy(content(obj), splitPath(name)...); value != nil {
				set[name] = fmt.Sprint(value)
			}
		}
		return set
	}
}
