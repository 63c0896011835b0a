package resourcequota

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
)

// served is a resource that can be listed and watched.
type served struct {
	resource   schema.GroupVersionResource
	namespaced bool
}

// resolver finds the version of a resource. It asks for each document once, however many names a
// quota has.
type resolver struct {
	client discovery.DiscoveryInterfaceWithContext
	groups *metav1.APIGroupList
	// versions has the documents by group version, and errs the reasons for those that are missing.
	versions map[string][]metav1.APIResource
	errs     map[string]error
}

func newResolver(client discovery.DiscoveryInterfaceWithContext) *resolver {
	return &resolver{client: client, versions: map[string][]metav1.APIResource{}, errs: map[string]error{}}
}

// resolve returns nil if the resource is not served.
func (r *resolver) resolve(ctx context.Context, resource schema.GroupResource) (*served, error) {
	if r.groups == nil {
		groups, err := r.client.ServerGroupsWithContext(ctx)
		if err != nil {
			return nil, fmt.Errorf("discover %s: %w", resource, err)
		}
		r.groups = groups
	}
	i := slices.IndexFunc(r.groups.Groups, func(g metav1.APIGroup) bool { return g.Name == resource.Group })
	if i < 0 {
		return nil, nil
	}
	for _, v := range r.groups.Groups[i].Versions {
		resources, err := r.resources(ctx, v.GroupVersion)
		if err != nil {
			return nil, fmt.Errorf("discover %s: %w", resource, err)
		}
		for _, res := range resources {
			if res.Name == resource.Resource && slices.Contains(res.Verbs, "list") && slices.Contains(res.Verbs, "watch") {
				return &served{resource.WithVersion(v.Version), res.Namespaced}, nil
			}
		}
	}
	return nil, nil
}

func (r *resolver) resources(ctx context.Context, groupVersion string) ([]metav1.APIResource, error) {
	if _, asked := r.errs[groupVersion]; !asked {
		list, err := r.client.ServerResourcesForGroupVersionWithContext(ctx, groupVersion)
		if err == nil {
			r.versions[groupVersion] = list.APIResources
		} else if apierrors.IsNotFound(err) {
			err = nil
		}
		r.errs[groupVersion] = err
	}
	return r.versions[groupVersion], r.errs[groupVersion]
}
