package crd

import (
	"slices"
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
)

// coerceMetadata reduces an object's metadata to the fields of ObjectMeta. It returns the paths of the
// others if report is set.
func coerceMetadata(obj map[string]any, report bool) ([]string, error) {
	if hasOnly(obj["metadata"], isMetadataField) { // the library would take a seventh of a create's time
		return nil, nil
	}
	return coerceByLibrary(obj, report)
}

func coerceByLibrary(obj map[string]any, report bool) ([]string, error) {
	meta, found, unknown, err := objectmeta.GetObjectMetaWithOptions(obj, objectmeta.ObjectMetaOptions{ReturnUnknownFieldPaths: report})
	if err != nil || !found {
		return nil, err
	}
	return unknown, objectmeta.SetObjectMeta(obj, meta)
}

// isMetadataField reports whether a field has the form that ObjectMeta encodes to. For rare fields, it
// returns false.
func isMetadataField(name string, value any) bool {
	switch name {
	case "name", "generateName", "namespace", "uid", "resourceVersion":
		return isText(value)
	case "generation":
		n, _ := value.(int64)
		return n != 0
	case "creationTimestamp":
		return isTime(value)
	case "labels", "annotations":
		return hasOnly(value, func(_ string, v any) bool { return v == "" || isText(v) })
	case "finalizers":
		return isListOf(value, isText)
	case "ownerReferences":
		return isListOf(value, isOwnerReference)
	case "managedFields":
		return isListOf(value, func(entry any) bool { return hasOnly(entry, isManagedFieldsField) })
	}
	return false
}

func isOwnerReference(value any) bool {
	required := 0
	return hasOnly(value, func(name string, value any) bool {
		switch name {
		case "apiVersion", "kind", "name", "uid":
			required++
			return isText(value)
		case "controller", "blockOwnerDeletion":
			_, ok := value.(bool)
			return ok
		}
		return false
	}) && required == 4
}

func isManagedFieldsField(name string, value any) bool {
	switch name {
	case "manager", "operation", "apiVersion", "fieldsType", "subresource":
		return isText(value)
	case "time":
		return isTime(value)
	case "fieldsV1":
		return hasOnly(value, isFieldSet)
	}
	return false
}

func isFieldSet(_ string, value any) bool {
	children, ok := value.(map[string]any)
	return ok && children != nil && (len(children) == 0 || hasOnly(children, isFieldSet))
}

// hasOnly reports whether a value is an object that is not empty, and all of whose fields are valid.
func hasOnly(value any, valid func(name string, value any) bool) bool {
	fields, _ := value.(map[string]any)
	for name, value := range fields {
		if !valid(name, value) {
			return false
		}
	}
	return len(fields) > 0
}

// isListOf is like hasOnly for a list.
func isListOf(value any, valid func(any) bool) bool {
	items, _ := value.([]any)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item any) bool { return !valid(item) })
}

func isText(value any) bool {
	text, _ := value.(string)
	return text != ""
}

func isTime(value any) bool {
	text, _ := value.(string)
	t, err := time.Parse(time.RFC3339, text)
	return err == nil && !t.IsZero() && t.UTC().Format(time.RFC3339) == text
}
