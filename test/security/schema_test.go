package security

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/kube-openapi/pkg/spec3"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"skiff/test/e2e/host"
)

// apiField is a field of a type of the API. Versions of a group share their fields.
type apiField struct {
	// owner is the type that has the field, such as core.ServiceSpec. The types of custom resources have no
	// names, so there it is the kind and the path, such as gateway.HTTPRoute.spec.rules.
	owner, name string
	// typ is a JSON type, or a list or map of one: string, []object, map[string]string.
	typ    string
	schema *spec.Schema
	// paths has a path to the field for each kind that contains it, such as spec.ports[].port.
	paths map[schema.GroupVersionKind]string
}

func (f *apiField) String() string { return f.owner + "." + f.name }

// apiFields returns the fields of all kinds that a server can have without anything being installed, from its
// OpenAPI documents, sorted by owner and name.
func apiFields(t *testing.T) []*apiField {
	t.Helper()
	_, fields := apiFieldsOf(t)
	return fields
}

// apiFieldsOf also returns the server that has them.
func apiFieldsOf(t *testing.T) (*host.Host, []*apiField) {
	t.Helper()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent", "--runtime-config", "api/all=true", "--enable", "gateway-api", "--enable", "admin-network-policy")
	admin := newTenant(t, h, "")
	for _, path := range []string{
		"/apis/gateway.networking.k8s.io/v1/gatewayclasses/skiff", "/apis/helm.cattle.io/v1/helmcharts", "/apis/helm.cattle.io/v1/helmchartconfigs",
		"/apis/policy.networking.k8s.io/v1alpha1/baselineadminnetworkpolicies", "/apis/policy.networking.k8s.io/v1beta1/clusternetworkpolicies", "/apis/upgrade.skiff.io",
	} {
		eventually(t, "the definitions are installed", func() error {
			if code, _ := admin.do(http.MethodGet, path, ""); code != http.StatusOK {
				return fmt.Errorf("%s: %d", path, code)
			}
			return nil
		})
	}
	groups, err := discovery.NewDiscoveryClientForConfigOrDie(h.RESTConfig()).OpenAPIV3().Paths()
	if err != nil {
		t.Fatal(err)
	}
	w := schemaWalker{fields: map[string]*apiField{}}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		data, err := groups[name].Schema("application/json")
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var document spec3.OpenAPI
		if err := json.Unmarshal(data, &document); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if document.Components != nil {
			w.walkKinds(document.Components.Schemas)
		}
	}
	if len(w.fields) < 2000 {
		t.Fatalf("the API has only %d fields", len(w.fields))
	}
	return h, slices.SortedFunc(maps.Values(w.fields), func(a, b *apiField) int { return strings.Compare(a.String(), b.String()) })
}

type schemaWalker struct {
	fields map[string]*apiField
	types  map[string]*spec.Schema
	kind   schema.GroupVersionKind
	seen   map[string]bool
}

// walkKinds walks the types that are objects with metadata, and not lists of them.
func (w *schemaWalker) walkKinds(types map[string]*spec.Schema) {
	w.types = types
	for name, s := range types {
		var kinds []schema.GroupVersionKind
		metadata := s.Properties["metadata"]
		if s.Extensions.GetObject("x-kubernetes-group-version-kind", &kinds) == nil && len(kinds) > 0 && strings.Contains(referenceOf(&metadata), ".ObjectMeta") {
			w.kind, w.seen = kinds[0], map[string]bool{}
			w.walk(s, shortName(name), "")
		}
	}
}

func (w *schemaWalker) walk(s *spec.Schema, owner, path string) (typ string) {
	if name := referenceOf(s); name != "" {
		s, owner = w.types[name], shortName(name)
	}
	switch {
	case s.Items != nil && s.Items.Schema != nil:
		return "[]" + w.walk(s.Items.Schema, owner, path+"[]")
	case s.AdditionalProperties != nil && s.AdditionalProperties.Schema != nil:
		return "map[string]" + w.walk(s.AdditionalProperties.Schema, owner, path+"{}")
	case len(s.Type) == 0:
		return "any"
	case !w.seen[owner]:
		w.seen[owner] = true
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			property, key, at := s.Properties[name], owner+"."+name, strings.TrimPrefix(path+"."+name, ".")
			if w.fields[key] == nil {
				w.fields[key] = &apiField{owner: owner, name: name, schema: &property, paths: map[schema.GroupVersionKind]string{}}
			}
			w.fields[key].paths[w.kind], w.fields[key].typ = at, w.walk(&property, key, at)
		}
	}
	return s.Type[0]
}

// referenceOf returns the name of the type that a schema refers to, "" if it is a type of its own.
func referenceOf(s *spec.Schema) string {
	if len(s.AllOf) == 1 {
		s = &s.AllOf[0]
	}
	return strings.TrimPrefix(s.Ref.String(), "#/components/schemas/")
}

var versionedName = regexp.MustCompile(`(\w+)\.v\d\w*\.(\w+?)(_v\d+)?$`)

// shortName turns io.k8s.api.core.v1.Pod into core.Pod.
func shortName(name string) string {
	if m := versionedName.FindStringSubmatch(name); m != nil {
		return m[1] + "." + m[2]
	}
	return name[strings.LastIndex(name, ".")+1:]
}
