package oracle

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

const definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

var customVersions = []string{"v1", "v2"}

// customResource has two versions with random schemas. Its objects are stored in v1.
type customResource struct {
	schemaGenerator
	group, scope string
	schemas      map[string]object
	// versions has the rest of each version's definition.
	versions map[string]object
}

func newCustomResource(parts *schemaParts, seed int) *customResource {
	g := newGenerator(seed)
	r := &customResource{
		schemaGenerator: schemaGenerator{g, parts}, group: fmt.Sprintf("g%d.example.com", seed),
		scope: oneOf(g, "Cluster", "Namespaced"), versions: map[string]object{},
	}
	stored := r.rootSchema()
	r.schemas = map[string]object{"v1": stored, "v2": oneOf(g, stored, stored, r.evolved(stored), r.rootSchema())}
	for _, name := range customVersions {
		subresources := object{}
		if !g.oneIn(6) {
			subresources["scale"] = object{"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas", "labelSelectorPath": ".status.selector"}
		}
		if !g.oneIn(4) {
			subresources["status"] = object{}
		}
		r.versions[name] = object{
			"name": name, "served": true, "storage": name == "v1", "deprecated": g.oneIn(5), "subresources": subresources,
			"selectableFields": []any{object{"jsonPath": ".spec.color"}, object{"jsonPath": ".spec.replicas"}},
		}
	}
	return r
}

// definition returns the definition with a column, by which clients can tell that it is in effect.
func (r *customResource) definition(column string) object {
	var versions []any
	for _, name := range customVersions {
		v := r.versions[name]
		v["schema"] = object{"openAPIV3Schema": r.schemas[name]}
		// Upstream refuses selectable fields unless they are equal in all versions exactly if the schemas are.
		if fields, ok := r.versions["v1"]["selectableFields"].([]any); ok && name == "v2" {
			if v["selectableFields"] = fields; show(r.schemas["v1"]) != show(r.schemas["v2"]) {
				v["selectableFields"] = []any{fields[1], fields[0]}
			}
		}
		v["additionalPrinterColumns"] = []any{object{
			"name": column, "type": oneOf(r.generator, "string", "string", "integer", "number", "boolean", "date"),
			"jsonPath": oneOf(r.generator, ".spec.a", ".spec.b", ".spec.replicas", ".spec", ".spec.c[*]", `.spec.a[?(@.name=="one")].name`),
		}}
		versions = append(versions, v)
	}
	return object{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": object{"name": "widgets." + r.group},
		"spec": object{"group": r.group, "scope": r.scope, "names": object{"plural": "widgets", "kind": "Widget"}, "versions": versions},
	}
}

func (r *customResource) collection(version string) string {
	if r.scope == "Namespaced" {
		version += "/namespaces/default"
	}
	return "/apis/" + r.group + "/" + version + "/widgets"
}

// TestSchemas compares which definitions are accepted. Most of them have mistakes in their schemas.
func TestSchemas(t *testing.T) {
	c, parts := newComparison(t, "schemas"), &schemaParts{}
	readYAML(t, "testdata/schemas.yaml", parts)
	for i := range 20 * c.rounds {
		r := newCustomResource(parts, i)
		r.schemas["v1"] = r.spoiled(r.schemas["v1"])
		if !r.oneIn(4) { // upstream panics if it cannot look for them in the schema
			delete(r.versions["v1"], "selectableFields")
			delete(r.versions["v2"], "selectableFields")
		}
		if r.oneIn(2) { // equal schemas are validated once, under another path
			r.schemas["v2"] = r.schemas["v1"]
		}
		c.sequence(t, nil).same("define", post(definitions+"?dryRun=All", r.definition("First")))
	}
	c.logCounts(t)
	c.finish(t, "define")
}

// TestCustomResources defines resources with random schemas, and compares the responses to random
// requests, before and after a change of the schemas.
func TestCustomResources(t *testing.T) {
	c, parts := newComparison(t, "custom"), &schemaParts{}
	readYAML(t, "testdata/schemas.yaml", parts)
	c.prepare(t)
	// Upstream delays the first objects of a new definition, and gets slow with many definitions.
	const batch = 30
	for first := 0; first < 2*c.rounds; first += batch {
		var defined []*customResource
		for i := first; i < min(first+batch, 2*c.rounds); i++ {
			if r := newCustomResource(parts, i); c.sequence(t, nil).same("define", post(definitions, r.definition("First"))) {
				defined = append(defined, r)
			}
		}
		for _, r := range defined {
			c.customResource(t, r)
		}
	}
	c.costOfRules(t, newCustomResource(parts, 2*c.rounds))
	c.logCounts(t)
	c.finish(t, "cost", "create", "update", "patch", "apply", "apply status", "patch status", "patch scale", "label")
}

func (c *comparison) customResource(t *testing.T, r *customResource) {
	c.awaitColumn(t, r, "First")
	c.await(t, get("/apis/"+r.group+"/v2"), "widgets")
	var objects []*customObject
	for i, versions := range [][]string{{"v1"}, {"v1"}, {"v2"}, customVersions} {
		objects = append(objects, &customObject{sequence: c.sequence(t, r.versions), name: fmt.Sprint("o", i), versions: versions})
		r.exercise(objects[i], 16)
	}
	r.schemas = map[string]object{"v1": r.evolved(r.schemas["v1"]), "v2": r.evolved(r.schemas["v2"])}
	path, change := definitions+"/widgets."+r.group, object{"spec": r.definition("Second")["spec"]}
	if c.sequence(t, nil).same("redefine", patchOf(path, mediaMerge, change)) {
		c.awaitColumn(t, r, "Second")
		for _, o := range objects {
			o.history = append(o.history, "changed to "+show(r.versions))
			r.exercise(o, 8)
		}
	}
	for _, o := range objects {
		if o.diverged {
			c.ask(t, request{method: http.MethodDelete, path: r.collection("v1") + "/" + o.name, body: object{}})
		}
	}
	r.list(c.sequence(t, r.versions))
	c.must(t, request{method: http.MethodDelete, path: path, body: object{}})
}

func (c *comparison) awaitColumn(t *testing.T, r *customResource, column string) {
	for _, version := range customVersions {
		c.await(t, request{method: http.MethodGet, path: r.collection(version) + "?labelSelector=none", accept: mediaTable}, `"name":"`+column+`"`)
	}
}

// customObject has the requests for one object.
type customObject struct {
	*sequence
	name string
	// versions has the versions that may be written in.
	versions []string
}

// exercise sends random requests for one object, which it first creates if it is missing.
func (r *customResource) exercise(o *customObject, requests int) {
	verbs := []string{
		"apply", "apply", "apply", "apply", "apply", "apply status", "apply status", "apply scale", "update", "update", "update status", "update scale",
		"patch", "patch", "patch status", "patch scale", "label", "json patch", "strategic", "get", "get scale", "table", "delete",
	}
	for range requests {
		verb := oneOf(r.generator, verbs...)
		if o.last == nil {
			verb = oneOf(r.generator, "create", "apply")
		}
		version := oneOf(r.generator, o.versions...)
		if strings.HasPrefix(verb, "get") || verb == "table" {
			version = oneOf(r.generator, customVersions...)
		}
		ask := r.request(verb, version, o.name)
		o.remarks = wrongTypes(r.schemas[version], r.live(o, version), ask.body)
		o.same(verb, ask)
	}
}

// live returns an object as upstream reads it in a version, or nil. This differs from what the last write
// has returned if the schema of the storage version has gained a default since.
func (r *customResource) live(o *customObject, version string) (live object) {
	raw, err := o.upstream.send(o.t, get(r.collection(version)+"/"+o.name))
	if err == nil && raw.Code == http.StatusOK {
		err = json.Unmarshal(raw.Body, &live)
	}
	if err != nil {
		o.t.Fatal(err)
	}
	return live
}

// wrongTypes returns a remark if an object does not fit the schema, because upstream then cannot
// compute managed fields.
func wrongTypes(schema, stored, sent object) string {
	switch {
	case !fits(schema, stored):
		return ", with a stored value of the wrong type"
	case !fits(schema, sent):
		return ", with a sent value of the wrong type"
	}
	return ""
}

func (r *customResource) request(verb, version, name string) request {
	g := r.generator
	at, query, body := r.collection(version)+"/"+name, g.writeOptions(), r.object(r.schemas[version])
	labels := object{oneOf(g, "a", "b"): oneOf(g, "x", "y")}
	body["apiVersion"], body["kind"], body["metadata"] = r.group+"/"+version, "Widget", oneOf(g, object{"name": name}, object{"name": name, "labels": labels})
	replicas := oneOf(g, g.newReplicas(), g.newReplicas(), -1)
	operations := show([]any{oneOf(g, object{"op": "remove", "path": "/spec/a"}, object{"op": "add", "path": "/spec", "value": body["spec"]})})
	return map[string]request{
		"create":        g.sloppy(post(r.collection(version)+query, body)),
		"update":        g.sloppy(request{method: http.MethodPut, path: at + query, body: body, versioned: true}),
		"update status": {method: http.MethodPut, path: at + "/status" + query, body: body, versioned: true},
		"update scale":  {method: http.MethodPut, path: at + "/scale" + query, body: scale(name, replicas)},
		"apply":         g.sloppy(patchOf(at+query+g.force(), mediaApply, body)),
		"apply status":  patchOf(at+"/status"+query+g.force(), mediaApply, body),
		"apply scale":   patchOf(at+"/scale"+query+g.force()+"&dryRun=All", mediaApply, scale(name, replicas)),
		"patch":         g.sloppy(patchOf(at+query, mediaMerge, body)),
		"patch status":  patchOf(at+"/status"+query, mediaMerge, body),
		"patch scale":   patchOf(at+"/scale"+query, mediaMerge, object{"spec": object{"replicas": replicas}}),
		// This leaves alone what has become invalid.
		"label":      patchOf(at+query, mediaMerge, object{"metadata": object{"labels": oneOf(g, labels, labels, object{"a": "not valid"})}}),
		"json patch": {method: http.MethodPatch, path: at + query, content: string(types.JSONPatchType), rewrite: func([]byte) []byte { return []byte(operations) }},
		"strategic":  patchOf(at, string(types.StrategicMergePatchType), body),
		"get":        get(at),
		"get scale":  get(at + "/scale"),
		"table":      {method: http.MethodGet, path: at + "?includeObject=None", accept: mediaTable},
		"delete":     {method: http.MethodDelete, path: at + "?dryRun=All", body: object{"dryRun": []any{"All"}}},
	}[verb]
}

// list reads discovery, and the objects with several selectors.
func (r *customResource) list(s *sequence) {
	for _, version := range customVersions {
		s.same("discover", get("/apis/"+r.group+"/"+version))
		for _, query := range []string{
			"", "labelSelector=a", "fieldSelector=spec.color%3Done", "fieldSelector=spec.color%3D",
			"fieldSelector=spec.replicas!%3D2,metadata.name!%3Do1", "fieldSelector=spec.a%3D1", "fieldSelector=metadata.namespace%3Ddefault",
		} {
			s.same("list", get(r.collection(version)+"?"+query))
		}
	}
}

// costOfRules exceeds the cost that one rule may have at run time, and that of all rules together.
// Searching a long string has a high cost, but takes little time.
func (c *comparison) costOfRules(t *testing.T, r *customResource) {
	rule := object{"rule": "!self.matches('" + strings.Repeat("b", 400) + "')"}
	properties := object{
		"color": object{"type": "string"}, "replicas": object{"type": "integer"},
		"one":  object{"type": "string", "maxLength": 110_000, "x-kubernetes-validations": []any{rule}},
		"many": object{"type": "string", "maxLength": 90_000, "x-kubernetes-validations": slices.Repeat([]any{rule}, 12)},
	}
	r.schemas["v1"] = object{"type": "object", "properties": object{"spec": object{"type": "object", "properties": properties}}}
	r.schemas["v2"] = r.schemas["v1"]
	c.must(t, post(definitions, r.definition("First")))
	c.awaitColumn(t, r, "First")
	for _, spec := range []object{{"one": "a"}, {"one": strings.Repeat("a", 110_000)}, {"many": strings.Repeat("a", 90_000)}} {
		body := object{"apiVersion": r.group + "/v1", "kind": "Widget", "metadata": object{"name": "a"}, "spec": spec}
		c.sequence(t, nil).same("cost", patchOf(r.collection("v1")+"/a?dryRun=All&fieldManager="+manager, mediaApply, body))
	}
}
