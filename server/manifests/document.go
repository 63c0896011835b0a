package manifests

import (
	"bufio"
	"bytes"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

// document is an object in a file. It stores the object as JSON, which needs a tenth of the memory,
// because a file may contain a thousand objects, but only one is needed at a time.
type document struct {
	// number is the document's position in the file, starting at 1. Items of a list have the number
	// of the list.
	number          int
	gvk             schema.GroupVersionKind
	namespace, name string
	json            []byte
	// merged means that the text has several objects without a separator, of which this is the last.
	merged bool
}

// object decodes the document.
func (d *document) object() (*unstructured.Unstructured, error) {
	u := &unstructured.Unstructured{}
	if err := json.Unmarshal(d.json, &u.Object); err != nil {
		return nil, err
	}
	return u, nil
}

// parse returns all objects in a YAML or JSON file with any number of documents. An error in one
// document makes the whole file invalid. Otherwise, the objects after the error would be missing
// and therefore deleted from the cluster.
func parse(data []byte) ([]document, error) {
	// Editors on Windows write a byte order mark, and some of them UTF-16.
	data, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	texts, err := split(data)
	if err != nil {
		return nil, err
	}
	var list []document
	for i, text := range texts {
		found, err := objectsOf(text.json)
		if errors.Is(err, errCompose) {
			return nil, err
		} else if err != nil {
			return nil, fmt.Errorf("document %d, from line %d: %w", i+1, text.line, err)
		}
		for _, d := range found {
			d.number, d.merged = i+1, text.merged
			list = append(list, d)
		}
	}
	return list, nil
}

// ObjectNames returns the names of the objects in a manifest, or why it is invalid.
func ObjectNames(manifest []byte) (names []string, err error) {
	documents, err := parse(manifest)
	for _, d := range documents {
		names = append(names, d.name)
	}
	return names, err
}

// text is a document with its first line number.
type text struct {
	line   int
	json   []byte
	merged bool
}

func split(data []byte) ([]text, error) {
	if texts, ok := splitJSON(data); ok {
		return texts, nil
	}
	var list []text
	reader := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(data)))
	for at := 0; ; {
		doc, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, err
		}
		at += max(0, bytes.Index(data[at:], doc))
		t := text{line: 1 + bytes.Count(data[:at], []byte("\n")), merged: bytes.Count(append([]byte("\n"), doc...), []byte("\nkind:")) > 1}
		at += len(doc)
		if t.json, err = yaml.YAMLToJSON(doc); err != nil {
			// Parse again with leading empty lines to get a line number relative to the file.
			_, err = yaml.YAMLToJSON(append(bytes.Repeat([]byte("\n"), t.line-1), doc...))
			return nil, fmt.Errorf("document %d: %s", len(list)+1, oneLine(err))
		}
		if !bytes.Equal(t.json, []byte("null")) { // only comments
			list = append(list, t)
		}
	}
}

// splitJSON splits a stream of JSON values. It returns false if the data has another format.
func splitJSON(data []byte) ([]text, bool) {
	if !bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) {
		return nil, false
	}
	var list []text
	for dec := stdjson.NewDecoder(bytes.NewReader(data)); ; {
		t := text{line: 1 + bytes.Count(data[:dec.InputOffset()], []byte("\n"))}
		err := dec.Decode((*stdjson.RawMessage)(&t.json))
		if errors.Is(err, io.EOF) {
			return list, true
		}
		if err != nil {
			return nil, false
		}
		list = append(list, t)
	}
}

// oneLine joins the lines of a YAML error.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// objectsOf returns the objects in a document, which may be a list.
func objectsOf(text []byte) ([]document, error) {
	u := &unstructured.Unstructured{}
	if err := json.Unmarshal(text, &u.Object); err != nil {
		return nil, errors.New("is not a Kubernetes object with apiVersion, kind and metadata")
	}
	if items, ok := u.Object["items"]; ok && (items == nil || u.IsList()) && strings.HasSuffix(u.GetKind(), "List") {
		return itemsOf(u)
	}
	for _, field := range []string{"name", "namespace"} {
		if value, _, err := unstructured.NestedFieldNoCopy(u.Object, "metadata", field); err == nil && value != nil {
			if _, ok := value.(string); !ok {
				return nil, fmt.Errorf("metadata.%s is %v, expected a string; put it in quotes", field, value)
			}
		}
	}
	d := document{gvk: u.GroupVersionKind(), namespace: u.GetNamespace(), name: u.GetName(), json: text}
	switch {
	case isCompose(u):
		return nil, errCompose
	case u.GetAPIVersion() == "":
		return nil, errors.New("has no apiVersion")
	case u.GetKind() == "":
		return nil, errors.New("has no kind")
	case d.name == "" && u.GetGenerateName() != "":
		return nil, fmt.Errorf("this %s has generateName, but manifests require metadata.name", u.GetKind())
	case d.name == "":
		return nil, fmt.Errorf("this %s has no metadata.name", u.GetKind())
	}
	return []document{d}, nil
}

// itemsOf returns the objects in a List or in a list of one kind, whose items may omit their kind.
func itemsOf(list *unstructured.Unstructured) ([]document, error) {
	var all []document
	items, _ := list.Object["items"].([]any)
	for i, item := range items {
		object, ok := item.(map[string]any)
		if !ok {
			return nil, fmt.Errorf("items[%d] is not an object", i)
		}
		u := &unstructured.Unstructured{Object: object}
		if kind := strings.TrimSuffix(list.GetKind(), "List"); kind != "" && u.GetKind() == "" {
			u.SetKind(kind)
			u.SetAPIVersion(list.GetAPIVersion())
		}
		text, err := json.Marshal(object)
		if err != nil {
			return nil, fmt.Errorf("items[%d]: %w", i, err)
		}
		found, err := objectsOf(text)
		if err != nil {
			return nil, fmt.Errorf("items[%d]: %w", i, err)
		}
		all = append(all, found...)
	}
	return all, nil
}
