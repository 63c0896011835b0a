package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
	"skiff/server/registry/core"
)

// Complete returns all resources with all optional subresources. They are for documentation and
// cannot be served.
func Complete() []*registry.Resource {
	return Resources(Deps{Core: core.Deps{Token: noToken, Objects: noObjects}})
}

// Beta returns the resources that have beta versions which can be turned on, with only these versions.
// They are for documentation and cannot be served.
func Beta() (table []*registry.Resource) {
	all := RuntimeConfig(betaResources())
	for _, r := range Resources(Deps{RuntimeConfig: all}) {
		r.Versions = slices.DeleteFunc(r.Versions, func(v registry.Version) bool { return !slices.Contains(all, r.Group+"/"+v.Name+"/"+r.Plural) })
		if len(r.Versions) > 0 {
			table = append(table, r)
		}
	}
	return table
}

func noObjects(schema.GroupResource) (registry.Objects, bool) { return nil, false }

func noToken(context.Context, registry.Objects, string, string, runtime.Object, *metav1.CreateOptions) (runtime.Object, error) {
	return nil, errors.New("issuing tokens is not supported")
}

// List describes resources as sorted text, with one line per version of a resource or subresource:
// group and version, resource, kind, scope, short names, categories and verbs. The golden file in
// testdata contains it, and the hash of the OpenAPI documents' inputs depends on it.
func List(table []*registry.Resource) string {
	var lines []string
	for _, r := range table {
		for _, v := range r.Versions {
			gv := strings.TrimPrefix(r.Group+"/"+v.Name, "/")
			lines = append(lines, fmt.Sprintf("%s %s %s %s short=%s categories=%s verbs=%s",
				gv, r.Plural, r.Kind, scope(r), strings.Join(r.ShortNames, ","), strings.Join(r.Categories, ","), strings.Join(r.ServedVerbs(), ",")))
			for i := range r.Subresources {
				s := &r.Subresources[i]
				lines = append(lines, fmt.Sprintf("%s %s/%s %s %s verbs=%s", gv, r.Plural, s.Name, subresourceKind(r, s), scope(r), strings.Join(s.ServedVerbs(), ",")))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}

func scope(r *registry.Resource) string {
	if r.Namespaced {
		return "Namespaced"
	}
	return "Cluster"
}

func subresourceKind(r *registry.Resource, s *registry.Subresource) string {
	return cmp.Or(s.Kind.Kind, r.Kind)
}
