package resource

import "maps"

// In v1beta1, the fields of a device are below "basic", and those of a request's "exactly" are in
// the request itself. These functions convert slices, claims and templates in their JSON form.

// FromV1beta1 converts an object to v1 in place.
func FromV1beta1(object map[string]any) {
	for _, device := range items(object, "spec", "devices") {
		lift(device, "basic")
	}
	for _, request := range requests(object) {
		if request["deviceClassName"] == "" {
			delete(request, "deviceClassName") // it is never omitted
		}
		lower(request, "exactly", "firstAvailable")
	}
}

// ToV1beta1 converts an object from v1 in place.
func ToV1beta1(object map[string]any) {
	for _, device := range items(object, "spec", "devices") {
		lower(device, "basic", "")
	}
	for _, request := range requests(object) {
		lift(request, "exactly")
	}
}

// requests returns the requests of a claim or a template.
func requests(object map[string]any) []map[string]any {
	return append(items(object, "spec", "devices", "requests"), items(object, "spec", "spec", "devices", "requests")...)
}

// items returns the objects in the list at a path, none if there is no list.
func items(value any, path ...string) (all []map[string]any) {
	for _, name := range path {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	list, _ := value.([]any)
	for _, item := range list {
		if object, ok := item.(map[string]any); ok {
			all = append(all, object)
		}
	}
	return all
}

// lift replaces a field of object with its own fields.
func lift(object map[string]any, field string) {
	inner, _ := object[field].(map[string]any)
	delete(object, field)
	maps.Copy(object, inner)
}

// lower moves the fields of object, except its name and one other, into a new field.
func lower(object map[string]any, field, except string) {
	inner := map[string]any{}
	for name, value := range object {
		if name != "name" && name != except {
			inner[name] = value
			delete(object, name)
		}
	}
	if len(inner) > 0 {
		object[field] = inner
	}
}
