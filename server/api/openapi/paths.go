package openapi

import (
	"slices"
	"strings"
	"unicode"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// action is something that a client can do with a custom resource.
type action struct {
	// name is the value of x-kubernetes-action. verb begins the operation's ID and description.
	name, method, verb string
	// codes are the status codes of a success, other than 200.
	codes []string
}

var (
	actionList             = action{"list", "get", "list", nil}
	actionCreate           = action{"post", "post", "create", []string{"201", "202"}}
	actionDeleteCollection = action{"deletecollection", "delete", "delete", nil}
	actionRead             = action{"get", "get", "read", nil}
	actionReplace          = action{"put", "put", "replace", []string{"201"}}
	actionPatch            = action{"patch", "patch", "patch", nil}
	actionDelete           = action{"delete", "delete", "delete", []string{"202"}}
)

var (
	statusTexts = map[string]string{"200": "OK", "201": "Created", "202": "Accepted"}
	objectMedia = []string{"application/json", "application/yaml"}
	// kubectl sends strategic merge patches if they are listed, and custom resources reject them.
	patchMedia = []string{"application/json-patch+json", "application/merge-patch+json", "application/apply-patch+yaml"}
)

// operation is an action on a path.
type operation struct {
	action
	// id ends the operation's ID, and object its description.
	id, object string
	// body and result are names of schemas. body may be empty.
	body, result string
}

// operations returns the operations of the resource by path.
func (r customResource) operations() map[string][]operation {
	kind, object, list := r.kind.Kind, schemaName(r.kind), schemaName(r.list)
	root, plural := "/"+v3Path(r.kind.GroupVersion())+"/", r.definition.Spec.Names.Plural
	all, collection, id := map[string][]operation{}, root+plural, kind
	if r.definition.Spec.Scope == apiextensionsv1.NamespaceScoped {
		all[collection] = []operation{{actionList, kind + "ForAllNamespaces", "objects of kind " + kind, "", list}}
		collection, id = root+"namespaces/{namespace}/"+plural, "Namespaced"+kind
	}
	all[collection] = []operation{
		{actionList, id, "objects of kind " + kind, "", list},
		{actionCreate, id, "an object of kind " + kind, object, object},
		{actionDeleteCollection, "Collection" + id, "collection of " + kind, "", metaV1 + "Status"},
	}
	change := func(id, what, model string) []operation {
		return []operation{{actionRead, id, what, "", model}, {actionReplace, id, what, model, model}, {actionPatch, id, what, metaV1 + "Patch", model}}
	}
	item, specified := collection+"/{name}", "the specified "+kind
	all[item] = append(change(id, specified, object), operation{actionDelete, id, specified, metaV1 + "DeleteOptions", metaV1 + "Status"})
	if sub := r.version.Subresources; sub != nil && sub.Status != nil {
		all[item+"/status"] = change(id+"Status", "status of "+specified, object)
	}
	if sub := r.version.Subresources; sub != nil && sub.Scale != nil {
		all[item+"/scale"] = change(id+"Scale", "scale of "+specified, "io.k8s.api.autoscaling.v1.Scale")
	}
	return all
}

// paths returns the resource's members of the section "paths".
func (r customResource) paths(d dialect, shared *shared) members {
	paths := members{}
	for path, operations := range r.operations() {
		item, parameters := members{}, []any{}
		for _, name := range []string{"name", "namespace"} {
			if strings.Contains(path, "{"+name+"}") {
				parameters = append(parameters, shared.parameter(d, name))
			}
		}
		if len(parameters) > 0 {
			item["parameters"] = parameters
		}
		for _, o := range operations {
			item[o.method] = r.describe(o, d, shared)
		}
		paths[path] = item
	}
	return paths
}

// describe returns an Operation Object.
func (r customResource) describe(o operation, d dialect, shared *shared) members {
	group := strings.TrimSuffix(r.kind.Group, ".k8s.io")
	out := members{
		"operationId":                     o.verb + camelCase("."+group+"."+r.kind.Version) + o.id,
		"description":                     o.verb + " " + o.object,
		"tags":                            []string{camelCase(group) + "_" + camelCase(r.kind.Version)},
		"x-kubernetes-action":             o.name,
		"x-kubernetes-group-version-kind": metav1.GroupVersionKind(r.kind),
	}
	responses := members{"401": members{"description": "Unauthorized"}}
	for _, code := range append([]string{"200"}, o.codes...) {
		response := d.content(objectMedia, o.result)
		response["description"] = statusTexts[code]
		responses[code] = response
	}
	var parameters []any
	for _, name := range shared.options[o.name] {
		parameters = append(parameters, shared.parameter(d, name))
	}
	consumes := objectMedia
	if o.method == "patch" {
		consumes = patchMedia
	}
	if o.body != "" {
		body := d.content(consumes, o.body)
		if o.method != "delete" {
			body["required"] = true
		}
		if d == v3 {
			out["requestBody"] = body
		} else {
			body["name"], body["in"] = "body", "body"
			parameters = slices.Insert(parameters, 0, any(body))
		}
	}
	if d == v2 {
		out["consumes"], out["produces"], out["schemes"] = consumes, objectMedia, []string{"https"}
	}
	out["parameters"], out["responses"] = parameters, responses
	return out
}

// content returns the members that describe the body of a request or a response.
func (d dialect) content(media []string, model string) members {
	body := members{"schema": members{"$ref": string(d) + model}}
	if d == v2 {
		return body
	}
	byMedia := members{}
	for _, m := range media {
		byMedia[m] = body
	}
	return members{"content": byMedia}
}

// camelCase removes dots and hyphens from a name, and capitalizes what follows them.
func camelCase(name string) string {
	var out strings.Builder
	upper := false
	for _, c := range name {
		switch {
		case c == '.' || c == '-':
			upper = true
		case upper:
			out.WriteRune(unicode.ToUpper(c))
			upper = false
		default:
			out.WriteRune(c)
		}
	}
	return out.String()
}
