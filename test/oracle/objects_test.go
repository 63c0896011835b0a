package oracle

import (
	"encoding/json"
	"hash/fnv"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

const mediaTable = "application/json;as=Table;g=meta.k8s.io;v=v1"

// TestObjects writes every manifest and its mutants to both API servers, and compares the
// responses. There is a subtest for each resource: -run TestObjects/pods
func TestObjects(t *testing.T) {
	c := newComparison(t, "objects")
	c.enums = enums(t)
	c.prepare(t)
	all := manifests(t)
	names, complete := []string{}, 0
	for _, m := range all {
		if name := m.test(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			for _, m := range all {
				if m.test() == name {
					c.manifest(t, m)
				}
			}
			complete++
		})
	}
	if c.logCounts(t); complete == len(names) {
		c.finish(t, "create", "update", "patch", "status", "apply", "apply status", "apply scale")
	}
}

// test returns the name of the subtest for a kind, in kubectl's format for resources:
// "deployments.v1.apps".
func (k kind) test() string {
	return strings.TrimSuffix(k.Plural+"."+k.version.Name+"."+k.Group, ".")
}

// prepare creates the objects that the manifests refer to.
func (c *comparison) prepare(t *testing.T) {
	b, err := os.ReadFile("testdata/before.yaml")
	if err != nil {
		t.Fatal(err)
	}
	known := kinds()
	for doc := range strings.SplitSeq(string(b), "\n---\n") {
		m := parse(t, known, "testdata/before.yaml", doc)
		c.ask(t, request{method: http.MethodPost, path: m.path(m.meta().GetNamespace(), ""), body: fields(t, m.obj)})
	}
}

// fields returns an object in its JSON form.
func fields(t *testing.T, obj any) map[string]any {
	b, err := json.Marshal(obj)
	if err != nil {
		t.Fatal(err)
	}
	var m map[string]any
	if err := json.Unmarshal(b, &m); err != nil {
		t.Fatal(err)
	}
	return m
}

// manifest compares the creation of a manifest, then updates, patches and applies.
func (c *comparison) manifest(t *testing.T, m manifest) {
	collection := m.path(m.namespace(), "")
	create := func(obj runtime.Object) request {
		return request{method: http.MethodPost, path: collection + "?dryRun=All", body: fields(t, obj)}
	}
	c.check(t, m, "create", create(m.obj))
	c.mutants(t, m, "create", func(mu *mutator) request { return create(mu.mutant(m.obj)) })
	c.mutants(t, m, "table", func(mu *mutator) request { return asTable(create(mu.mutant(m.obj))) })
	if !m.Serves("update") || !c.store(t, m, collection) {
		return
	}
	defer c.remove(t, m)
	path := m.path(m.namespace(), m.meta().GetName())
	update := func(at string, obj runtime.Object) request {
		return request{method: http.MethodPut, path: at + "?dryRun=All", body: fields(t, obj), versioned: !m.Strategy.AllowUnconditionalUpdate}
	}
	c.mutants(t, m, "update", func(mu *mutator) request { return update(path, mu.mutant(m.obj)) })
	c.mutants(t, m, "patch", func(mu *mutator) request {
		return request{method: http.MethodPatch, path: path + "?dryRun=All", content: string(types.StrategicMergePatchType), body: patch(t, m, mu)}
	})
	if m.has("status") {
		c.mutants(t, m, "status", func(mu *mutator) request { return update(path+"/status", mu.status(m.obj)) })
		c.mutants(t, m, "status table", func(mu *mutator) request { return asTable(update(path+"/status", mu.status(m.obj))) })
	}
	c.applies(t, m, path)
}

func (m manifest) namespace() string {
	if meta, ok := m.obj.(metav1.Object); ok {
		return meta.GetNamespace()
	}
	return ""
}

// mutants sends one request in each round. The mutants are the same in each run.
func (c *comparison) mutants(t *testing.T, m manifest, verb string, next func(*mutator) request) {
	t.Helper()
	mu := c.mutator(m, verb)
	for range c.rounds {
		c.check(t, m, verb, next(mu))
	}
}

func (c *comparison) mutator(m manifest, verb string) *mutator {
	seed := fnv.New64a()
	seed.Write([]byte(verb + " " + m.test() + "/" + m.file))
	return &mutator{Rand: rand.New(rand.NewPCG(1, seed.Sum64())), enums: c.enums}
}

func asTable(r request) request {
	r.accept = mediaTable
	r.path += "&includeObject=None"
	return r
}

// patch returns the patch that kubectl would create for the difference between two mutants. It is
// applied to a third object.
func patch(t *testing.T, m manifest, mu *mutator) map[string]any {
	from, err := json.Marshal(withTimes(mu.mutant(m.obj)))
	if err != nil {
		t.Fatal(err)
	}
	to, err := json.Marshal(withTimes(mu.mutant(m.obj)))
	if err != nil {
		t.Fatal(err)
	}
	b, err := strategicpatch.CreateTwoWayMergePatch(from, to, m.version.New())
	if err != nil {
		return map[string]any{} // a mutant may have lists with duplicate keys
	}
	var p map[string]any
	if err := json.Unmarshal(b, &p); err != nil {
		t.Fatal(err)
	}
	return p
}

// store creates the manifest on both servers for the updates. It reports whether that was possible.
func (c *comparison) store(t *testing.T, m manifest, collection string) bool {
	upstream, skiff := c.ask(t, request{method: http.MethodPost, path: collection, body: fields(t, m.obj)})
	if upstream.failure != nil || skiff.failure != nil {
		t.Errorf("%s: %s %s cannot be stored: upstream: %s, skiff: %s", m.file, m.Kind, m.meta().GetName(), message(upstream), message(skiff))
		return false
	}
	c.upstream.revision, c.skiff.revision = upstream.revision(), skiff.revision()
	return true
}

// remove deletes a manifest's object, if there is one, and does what controllers would have to do.
func (c *comparison) remove(t *testing.T, m manifest) {
	path := m.path(m.namespace(), m.meta().GetName())
	c.ask(t, request{method: http.MethodDelete, path: path, body: object{"gracePeriodSeconds": 0}})
	finalizers := path
	switch m.Plural {
	case "namespaces":
		c.ask(t, request{method: http.MethodPut, path: path + "/finalize", body: named(m.meta().GetName(), nil)})
	case "customresourcedefinitions": // writes to the status may have made any other update invalid
		finalizers += "/status"
	}
	c.ask(t, patchOf(finalizers, mediaMerge, object{"metadata": object{"finalizers": nil}}))
	c.await(t, get(path), `"code":404`)
}
