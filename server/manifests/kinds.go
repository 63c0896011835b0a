package manifests

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/restmapper"
)

// errUnserved means that the API server does not currently serve a kind.
var errUnserved = errors.New("is not served")

// kinds contains the kinds that the API server serves. Each reconcile that needs them discovers
// them again, because reconciles are rare and the kinds can change.
type kinds struct {
	mapper meta.RESTMapper
	// unknown contains the group versions that could not be discovered.
	unknown map[schema.GroupVersion]error
}

func servedKinds(ctx context.Context, d discovery.DiscoveryInterfaceWithContext) (*kinds, error) {
	groups, lists, err := d.ServerGroupsAndResourcesWithContext(ctx)
	k := &kinds{}
	if failed := (*discovery.ErrGroupDiscoveryFailed)(nil); errors.As(err, &failed) {
		k.unknown = failed.Groups
	} else if err != nil {
		return nil, fmt.Errorf("discover the served kinds: %w", err)
	}
	resources := map[string][]metav1.APIResource{}
	for _, l := range lists {
		resources[l.GroupVersion] = l.APIResources
	}
	all := make([]*restmapper.APIGroupResources, 0, len(groups))
	for _, g := range groups {
		group := &restmapper.APIGroupResources{Group: *g, VersionedResources: map[string][]metav1.APIResource{}}
		for _, v := range g.Versions {
			group.VersionedResources[v.Version] = resources[v.GroupVersion]
		}
		all = append(all, group)
	}
	k.mapper = restmapper.NewDiscoveryRESTMapper(all)
	return k, nil
}

// find returns the mapping of a kind, in any version if versions is empty.
func (k *kinds) find(kind schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	m, err := k.mapper.RESTMapping(kind, versions...)
	if !meta.IsNoMatchError(err) {
		return m, err
	}
	for gv, why := range k.unknown {
		if gv.Group == kind.Group {
			return nil, fmt.Errorf("cannot discover %s: %w", gv, why)
		}
	}
	for _, v := range versions {
		kind.Group = schema.GroupVersion{Group: kind.Group, Version: v}.String()
	}
	return nil, fmt.Errorf("the kind %s of %s %w", kind.Kind, kind.Group, errUnserved)
}

// resolve returns an item with the document's resource and identity.
func (k *kinds) resolve(file string, d document) (*item, error) {
	m, err := k.find(d.gvk.GroupKind(), d.gvk.Version)
	if err != nil {
		return nil, err
	}
	it := &item{document: d, file: file, resource: m.Resource, identity: identity{GroupKind: d.gvk.GroupKind(), name: d.name}}
	if m.Scope.Name() == meta.RESTScopeNameNamespace {
		if it.identity.namespace = d.namespace; d.namespace == "" {
			it.identity.namespace = metav1.NamespaceDefault
		}
	}
	return it, nil
}
