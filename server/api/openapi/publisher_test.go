package openapi_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/controller/openapi/builder"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	openapihandler "k8s.io/kube-openapi/pkg/handler"
	kubectlopenapi "k8s.io/kubectl/pkg/util/openapi"
	"sigs.k8s.io/yaml"

	"skiff/server/api/openapi"
	"skiff/server/registry/builtin"
)

type definition = apiextensionsv1.CustomResourceDefinition

// sources are the definitions and aggregated servers of a cluster.
type sources struct {
	definitions []*definition
	remotes     []openapi.Remote
	beta        []string
	loads       int
}

func (s *sources) Served(context.Context) (all []*definition, _ error) {
	for _, d := range s.definitions {
		d = d.DeepCopy()
		for i := range d.Spec.Versions {
			d.Spec.Versions[i].Schema = nil
		}
		all = append(all, d)
	}
	return all, nil
}

func (s *sources) Load(_ context.Context, name string) (*definition, error) {
	s.loads++
	return s.definitions[slices.IndexFunc(s.definitions, func(d *definition) bool { return d.Name == name })].DeepCopy(), nil
}

func (s *sources) publisher() *openapi.Publisher {
	return openapi.NewPublisher(openapi.Config{
		Builtin: must(openapi.New(s.beta...)), Definitions: s, Remotes: func() []openapi.Remote { return slices.Clone(s.remotes) }, Logger: slog.New(slog.DiscardHandler),
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func unpack(load func() ([]byte, error)) []byte {
	return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(must(load()))))))
}

// define returns an established definition. version has the fields of its version v1, in YAML.
func define(kind, scope, version string) *definition {
	d := &definition{}
	text := fmt.Sprintf(`{metadata: {name: %[1]ss.toy-shop.example.com}, spec: {group: toy-shop.example.com, scope: %[3]s, names: {plural: %[1]ss, kind: %[2]s, listKind: %[2]sList},
  versions: [{name: v1, served: true, %[4]s}, {name: v2, served: false}]}}`, strings.ToLower(kind), kind, scope, version)
	if err := yaml.UnmarshalStrict([]byte(text), d); err != nil {
		panic(err)
	}
	d.UID, d.ResourceVersion, d.Status.AcceptedNames = types.UID(kind), "1", d.Spec.Names
	return d
}

const toysPath = "apis/toy-shop.example.com/v1"

func toys() *definition {
	return define("Toy", "Namespaced", `subresources: {status: {}, scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}},
  selectableFields: [{jsonPath: .spec.color}], schema: {openAPIV3Schema: {type: object, description: A toy., properties: {
  metadata: {type: object, properties: {name: {type: string, maxLength: 9}}},
  spec: {type: object, required: [color, maybe], x-kubernetes-validations: [{rule: "self.size > 0", message: too small}], oneOf: [{required: [size]}, {required: [port]}], properties: {
    color: {type: string, enum: [red, blue], default: red, description: "The <color>.", example: red, title: Color, externalDocs: {url: "https://example.com"}},
    size: {type: integer, format: int32, minimum: 1, maximum: 9, exclusiveMaximum: true, multipleOf: 2, not: {enum: [4]}},
    maybe: {type: object, nullable: true, required: [a], properties: {a: {type: string}}},
    maybeList: {type: array, nullable: true, items: {type: string}},
    port: {x-kubernetes-int-or-string: true},
    spelled: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]},
    limited: {x-kubernetes-int-or-string: true, anyOf: [{maxLength: 3}, {pattern: "^a"}]},
    labels: {type: object, required: [a], x-kubernetes-map-type: atomic, additionalProperties: {type: string, nullable: true}},
    open: {type: object, additionalProperties: true},
    free: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {a: {type: string}}},
    freeList: {type: array, x-kubernetes-preserve-unknown-fields: true, items: {type: string}},
    freeText: {type: string, x-kubernetes-preserve-unknown-fields: true},
    template: {type: object, x-kubernetes-embedded-resource: true, required: [kind], properties: {spec: {type: object}}},
    anything: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true},
    parts: {type: array, maxItems: 5, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name],
      items: {type: object, required: [name], properties: {name: {type: string, pattern: "^[a-z]+$"}, count: {type: integer, default: 1}}}}}}}}}`)
}

// summarize returns the schemas of the group in a document, and what clients use of its operations.
func summarize(data []byte) map[string]any {
	var doc struct {
		Paths       map[string]map[string]json.RawMessage
		Definitions map[string]any
		Components  struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(data, &doc); err != nil {
		panic(err)
	}
	out := map[string]any{}
	maps.Copy(out, doc.Definitions)
	maps.Copy(out, doc.Components.Schemas)
	maps.DeleteFunc(out, func(name string, _ any) bool { return !strings.HasPrefix(name, "com.example.") })
	for path, item := range doc.Paths {
		for method, text := range item {
			var operation map[string]any
			if json.Unmarshal(text, &operation) == nil && strings.Contains(path, toysPath) {
				delete(operation, "description")
				delete(operation, "parameters") // upstream has some on the path instead
				out[method+" "+path] = operation
			}
		}
	}
	return out
}

// TestLikeUpstream compares the documents of custom resources with those of upstream's builder.
func TestLikeUpstream(t *testing.T) {
	for _, d := range []*definition{
		toys(),
		define("Shelf", "Cluster", `schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {a: {type: string}}}}`),
		define("Box", "Cluster", `schema: {openAPIV3Schema: {type: object, x-kubernetes-embedded-resource: true, properties: {a: {type: string}}}}`),
	} {
		p := (&sources{definitions: []*definition{d}}).publisher()
		swagger := must(builder.BuildOpenAPIV2(d, "v1", builder.Options{V2: true, IncludeSelectableFields: true}))
		swagger.Definitions = openapihandler.PruneDefaults(swagger.Definitions)
		if diff := cmp.Diff(summarize(must(json.Marshal(swagger))), summarize(unpack(must(p.V2(t.Context())).JSON))); diff != "" {
			t.Errorf("%s in v2 (-upstream +skiff):\n%s", d.Name, diff)
		}
		want := must(builder.BuildOpenAPIV3(d, "v1", builder.Options{IncludeSelectableFields: true}))
		doc, _, _ := p.V3(t.Context(), toysPath)
		got := unpack(doc.JSON)
		if diff := cmp.Diff(summarize(must(json.Marshal(want))), summarize(got)); diff != "" {
			t.Errorf("%s in v3 (-upstream +skiff):\n%s", d.Name, diff)
		}
		for name := range want.Components.Schemas {
			if !bytes.Contains(got, []byte(`"`+name+`"`)) {
				t.Errorf("%s in v3: the schema %s is missing", d.Name, name)
			}
		}
		// kubectl leaves validation to the server if it finds this parameter.
		if !bytes.Contains(got, []byte(`"name":"fieldValidation"`)) {
			t.Errorf("%s in v3: the parameter fieldValidation is missing", d.Name)
		}
	}
}

// fixedDocument gives kubectl a document.
type fixedDocument struct{ *openapiv2.Document }

func (p fixedDocument) OpenAPISchema() (*openapiv2.Document, error) { return p.Document, nil }

// describedKinds returns the description of each kind that kubectl finds in the v2 document.
func describedKinds(t *testing.T, p *openapi.Publisher, kinds ...schema.GroupVersionKind) []string {
	t.Helper()
	doc := &openapiv2.Document{}
	if err := proto.Unmarshal(unpack(must(p.V2(t.Context())).Protobuf), doc); err != nil || doc.Info.Title != "Kubernetes" {
		t.Fatal(doc.Info, err)
	}
	resources := must(kubectlopenapi.NewOpenAPIParser(fixedDocument{doc}).Parse())
	var all []string
	for _, kind := range kinds {
		description := "missing"
		if s := resources.LookupResource(kind); s != nil {
			description = fmt.Sprintf("%.12s", s.GetDescription())
		}
		all = append(all, description)
	}
	return all
}

var secret = schema.GroupVersionKind{Version: "v1", Kind: "Secret"}

// TestProtobuf checks that kubectl reads the merged document, even if a definition cannot be converted.
func TestProtobuf(t *testing.T) {
	broken := define("Broken", "Cluster", `schema: {openAPIV3Schema: {type: object, description: "\x7f"}}`)
	gv := schema.GroupVersion{Group: "toy-shop.example.com", Version: "v1"}
	got := describedKinds(t, (&sources{definitions: []*definition{broken, toys()}}).publisher(), secret, gv.WithKind("Toy"), gv.WithKind("Broken"))
	if want := []string{"Secret holds", "A toy.", "missing"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestBetaVersions checks that exactly the versions that are turned on have documents.
func TestBetaVersions(t *testing.T) {
	for _, r := range builtin.Beta() {
		for _, v := range r.Versions {
			if path := "apis/" + r.Group + "/" + v.Name; must(must(openapi.New(path[len("apis/"):] + "/" + r.Plural)).V3Paths(t.Context()))[path] == "" {
				t.Errorf("%s has no document", path)
			}
		}
	}
	s := &sources{beta: []string{"resource.k8s.io/v1beta2/deviceclasses"}}
	for version, want := range map[string]string{"v1": "DeviceClass ", "v1beta2": "DeviceClass ", "v1beta1": "missing"} {
		kind := schema.GroupVersionKind{Group: "resource.k8s.io", Version: version, Kind: "DeviceClass"}
		if got := describedKinds(t, s.publisher(), kind); got[0] != want {
			t.Errorf("%s in v2: %q", version, got)
		}
		doc, ok, _ := s.publisher().V3(t.Context(), "apis/resource.k8s.io/"+version)
		if ok = ok && bytes.Contains(unpack(doc.JSON), []byte(`"io.k8s.api.resource.`+version+`.DeviceClass":`)); ok != (want != "missing") {
			t.Errorf("%s in v3: %t", version, ok)
		}
	}
}

// TestCache checks that a document is built when it is read, is kept while it is in use, and is taken
// back with its definition.
func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sources{definitions: []*definition{toys()}}
		p := s.publisher()
		read := func(what string, wantLoads int) (hash string) {
			t.Helper()
			doc, _, _ := p.V3(t.Context(), toysPath)
			if unpack(doc.JSON); s.loads != wantLoads || doc.Hash != must(p.V3Paths(t.Context()))[toysPath] {
				t.Errorf("%s: %d loads, want %d; hash %s", what, s.loads, wantLoads, doc.Hash)
			}
			return doc.Hash
		}
		first, firstV2 := read("first", 1), must(p.V2(t.Context())).Hash
		for range 5 {
			time.Sleep(time.Minute)
			read("in use", 1)
		}
		time.Sleep(3 * time.Minute)
		read("after a pause", 2)
		s.definitions[0].ResourceVersion = "2"
		if read("after a change", 3) == first || must(p.V2(t.Context())).Hash == firstV2 {
			t.Error("a hash has not changed with the definition")
		}
		if _, ok, _ := p.V3(t.Context(), "apis/toy-shop.example.com/v2"); ok {
			t.Error("a version that is not served has a document")
		}
		s.definitions = nil
		if _, ok, _ := p.V3(t.Context(), toysPath); ok || must(p.V3Paths(t.Context()))[toysPath] != "" {
			t.Error("the document has outlived its definition")
		}
	})
}

// TestRemoteV2 checks that an aggregated server can only describe its own group version, and cannot
// spoil the document of the cluster.
func TestRemoteV2(t *testing.T) {
	gv := schema.GroupVersion{Group: "example.com", Version: "v1"}
	document := func(game string) []byte {
		return must(yaml.YAMLToJSON([]byte(`
paths:
  /apis/example.com/v1/games: {parameters: [{$ref: "#/parameters/pretty-1"}], get: {responses: {"200": {description: OK, schema: {$ref: "#/definitions/z.Game"}}}}}
  /apis/example.com/v10/others: {get: {responses: {"200": {description: OK, schema: {$ref: "#/definitions/z.Other"}}}}}
parameters: {pretty-1: {name: pretty, in: query, type: string}}
definitions:
  z.Other: {description: Other, x-kubernetes-group-version-kind: [{group: example.com, version: v1, kind: Other}]}
  io.k8s.api.core.v1.Secret: {description: Replaced, type: object}
  z.Game:
    description: A game.
    x-kubernetes-group-version-kind: [{group: example.com, version: v1, kind: Game}, {group: "", version: v1, kind: Secret}]
    properties: {game: ` + game + `, secret: {$ref: "#/definitions/io.k8s.api.core.v1.Secret"}}`)))
	}
	remote := openapi.Remote{GroupVersion: gv, V2: must(openapi.NewRemoteV2(gv, document(`{$ref: "#/definitions/z.Game"}`)))}
	p := (&sources{remotes: []openapi.Remote{remote}}).publisher()
	if got, want := describedKinds(t, p, secret, gv.WithKind("Game"), gv.WithKind("Other")), []string{"Secret holds", "A game.", "missing"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	merged := unpack(must(p.V2(t.Context())).JSON)
	for text, want := range map[string]bool{"/apis/example.com/v1/games": true, `"name":"pretty","type":"string"}`: true, "/others": false, `"Replaced"`: false} {
		if bytes.Contains(merged, []byte(text)) != want {
			t.Errorf("contains %s: want %v", text, want)
		}
	}
	for game, want := range map[string]string{
		`{$ref: "#/definitions/z.Missing"}`:                             "leads nowhere",
		`{$ref: "https://example.com/"}`:                                "leads nowhere",
		`{type: array}`:                                                 "array should have exactly one sub-item",
		`{type: string, surprise: true}`:                                "surprise",
		strings.Repeat("{items: ", 99) + "{}" + strings.Repeat("}", 99): "more than 64 levels",
	} {
		if _, err := openapi.NewRemoteV2(gv, document(game)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: %v, want %s", game, err, want)
		}
	}
}

// TestOddRemoteV2 puts values of the wrong type everywhere. A panic would end the server.
func TestOddRemoteV2(t *testing.T) {
	gv := schema.GroupVersion{Group: "example.com", Version: "v1"}
	for name := range strings.FieldsSeq("type items properties additionalProperties allOf required enum default $ref x-kubernetes-group-version-kind x-other") {
		for _, value := range []string{`null`, `1`, `""`, `[]`, `{}`, `[null]`, `[[]]`, `[{}]`, `{"a":null}`, `{"a":[]}`, `["a","b"]`} {
			for _, typ := range []string{``, `"type":"array",`, `"type":"object",`} {
				doc, err := openapi.NewRemoteV2(gv, fmt.Appendf(nil, `{"definitions":{"a":{%s%q:%s}},
"paths":{"/apis/example.com/v1/a":{"get":{"responses":{"200":{"description":"","schema":{"$ref":"#/definitions/a"}}}}}}}`, typ, name, value))
				if (doc == nil) == (err == nil) {
					t.Errorf("%s%s %s: got %v and %v", typ, name, value, doc, err)
				}
			}
		}
	}
}

// BenchmarkV2 builds the v2 document for a thousand definitions.
func BenchmarkV2(b *testing.B) {
	s := &sources{}
	for i := range 1000 {
		d := toys()
		d.Spec.Group = fmt.Sprintf("g%d.example.com", i)
		d.Name = "toys." + d.Spec.Group
		s.definitions = append(s.definitions, d)
	}
	for _, encoding := range []string{"json", "protobuf"} {
		b.Run(encoding, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				doc := must(s.publisher().V2(b.Context()))
				load := map[string]func() ([]byte, error){"json": doc.JSON, "protobuf": doc.Protobuf}[encoding]
				b.ReportMetric(float64(len(must(load()))), "cached-bytes")
			}
		})
	}
}
