package oracle

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"skiff/server/registry"
	"skiff/server/registry/builtin"
)

// kind is a served version of a resource.
type kind struct {
	*registry.Resource
	version *registry.Version
}

func (k kind) groupVersion() string { return strings.TrimPrefix(k.Group+"/"+k.version.Name, "/") }

// path returns the path of the resource in a namespace, or that of an object if name is set.
func (k kind) path(namespace, name string) string {
	p := "/apis/" + k.groupVersion()
	if k.Group == "" {
		p = "/api/" + k.version.Name
	}
	if k.Namespaced {
		p += "/namespaces/" + namespace
	}
	return strings.TrimSuffix(p+"/"+k.Plural+"/"+name, "/")
}

func (k kind) has(subresource string) bool {
	for _, s := range k.Subresources {
		if s.Name == subresource {
			return true
		}
	}
	return false
}

// manifest is an object to compare, and the file that contains it.
type manifest struct {
	kind
	obj  runtime.Object
	file string
}

func (m manifest) meta() metav1.Object { return m.obj.(metav1.Object) }

// kinds returns all kinds by "apiVersion/kind".
func kinds() map[string]kind {
	all := map[string]kind{}
	for _, r := range builtin.Complete() {
		for i := range r.Versions {
			k := kind{r, &r.Versions[i]}
			all[k.groupVersion()+"/"+r.Kind] = k
		}
	}
	return all
}

// isWritable reports whether users can create objects of the kind, and not only read them.
func (k kind) isWritable() bool { return k.Verbs == nil || slices.Contains(k.Verbs, "create") }

// manifests returns the manifests in testdata and in the documentation.
func manifests(t *testing.T) (all []manifest) {
	known := kinds()
	for _, pattern := range []string{"testdata/kinds/*.yaml", "testdata/applications/*.yaml", "../../docs/examples/*.yaml", "../../docs/*/*.md", "../../README.md"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no files %s: %v", pattern, err)
		}
		for _, file := range files {
			for _, doc := range documents(t, file) {
				// Upstream has no definitions for custom resources. test/docs creates them in Skiff.
				if filepath.Ext(file) != ".md" || isBuiltIn(doc) {
					all = append(all, parse(t, known, file, doc))
				}
			}
		}
	}
	return all
}

var (
	block   = regexp.MustCompile("(?ms)^ *```yaml\n(.*?)^ *```")
	hasKind = regexp.MustCompile(`(?m)^kind:`)
)

// documents returns the manifests in a file, for Markdown those in its YAML blocks.
func documents(t *testing.T, file string) (docs []string) {
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	if filepath.Ext(file) == ".md" {
		text = ""
		for _, m := range block.FindAllStringSubmatch(string(b), -1) {
			text += "\n---\n" + m[1]
		}
	}
	for doc := range strings.SplitSeq(text, "\n---\n") {
		if hasKind.MatchString(doc) {
			docs = append(docs, doc)
		}
	}
	return docs
}

func parse(t *testing.T, known map[string]kind, file, doc string) manifest {
	var of metav1.TypeMeta
	if err := yaml.Unmarshal([]byte(doc), &of); err != nil {
		t.Fatalf("%s: %v\n%s", file, err, doc)
	}
	k, ok := known[of.APIVersion+"/"+of.Kind]
	if !ok {
		t.Fatalf("%s: there is no kind %s of %s", file, of.Kind, of.APIVersion)
	}
	obj := k.version.New()
	if err := yaml.UnmarshalStrict([]byte(doc), obj); err != nil {
		t.Fatalf("%s: %v\n%s", file, err, doc)
	}
	if meta, ok := obj.(metav1.Object); ok && k.Namespaced {
		meta.SetNamespace(metav1.NamespaceDefault) // this namespace exists
	}
	return manifest{k, withTimes(obj), file}
}

// withTimes sets the times in obj that a server would take from its clock. An object that gets stored needs them:
// otherwise, whether the next write changes it depends on the second in which it reaches each server.
func withTimes(obj runtime.Object) runtime.Object {
	set := func(taint *resourcev1.DeviceTaint) {
		if taint.TimeAdded.IsZero() {
			taint.TimeAdded = new(metav1.Unix(1e9, 0))
		}
	}
	switch obj := obj.(type) {
	case *resourcev1.DeviceTaintRule:
		set(&obj.Spec.Taint)
	case *resourcev1.ResourceSlice:
		for _, device := range obj.Spec.Devices {
			for i := range device.Taints {
				set(&device.Taints[i])
			}
		}
	}
	return obj
}

func TestEveryKindHasAManifest(t *testing.T) {
	missing := kinds()
	for _, m := range manifests(t) {
		delete(missing, m.groupVersion()+"/"+m.Kind)
	}
	for name, k := range missing {
		if !k.isWritable() {
			continue
		}
		t.Errorf("testdata/kinds has no manifest for %s", name)
	}
}

// isBuiltIn reports whether a manifest is of a built-in group, or too broken to tell.
func isBuiltIn(doc string) bool {
	var of metav1.TypeMeta
	return yaml.Unmarshal([]byte(doc), &of) != nil ||
		slices.ContainsFunc(builtin.Complete(), func(r *registry.Resource) bool { return r.Group == of.GroupVersionKind().Group })
}
