package podautoscaler

import (
	"context"
	"fmt"
	"slices"
	"strings"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
)

// Scales reads and changes the number of replicas of workloads.
type Scales interface {
	Get(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference) (*Target, error)
	Update(ctx context.Context, t *Target, replicas int32) error
}

// Target is a workload that is scaled.
type Target struct {
	Scale *autoscalingv1.Scale
	// path is that of the subresource scale.
	path string
}

// NewConfig returns a Config that uses the API.
func NewConfig(client kubernetes.Interface) Config {
	scales := &apiScales{client: client.CoreV1().RESTClient(), discovery: client.Discovery()}
	return Config{Scales: scales, Metrics: &apiMetrics{scales.client, scales}}
}

// resourceLister is the part of discovery that apiScales needs.
type resourceLister interface {
	ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error)
	ServerGroupsWithContext(ctx context.Context) (*metav1.APIGroupList, error)
}

// apiScales uses the subresource scale of any resource that has it.
type apiScales struct {
	client    rest.Interface
	discovery resourceLister
}

// builtin are the workloads that exist in every cluster. Their old API versions mean the same.
var builtin = map[schema.GroupKind]schema.GroupVersionResource{
	{Group: "apps", Kind: "Deployment"}:  {Group: "apps", Version: "v1", Resource: "deployments"},
	{Group: "apps", Kind: "ReplicaSet"}:  {Group: "apps", Version: "v1", Resource: "replicasets"},
	{Group: "apps", Kind: "StatefulSet"}: {Group: "apps", Version: "v1", Resource: "statefulsets"},
	{Kind: "ReplicationController"}:      {Version: "v1", Resource: "replicationcontrollers"},
}

// resourceOf returns the resource of a kind. If its version is not served, as after the upgrade of a
// custom resource, another one will do.
func (s *apiScales) resourceOf(ctx context.Context, kind schema.GroupVersionKind) (schema.GroupVersionResource, error) {
	if gvr, ok := builtin[kind.GroupKind()]; ok {
		return gvr, nil
	}
	if gvr, ok := s.lookUp(ctx, kind); ok {
		return gvr, nil
	}
	for _, version := range s.versionsOf(ctx, kind.Group) {
		if gvr, ok := s.lookUp(ctx, kind.GroupKind().WithVersion(version.Version)); ok {
			return gvr, nil
		}
	}
	return schema.GroupVersionResource{}, fmt.Errorf("no matches for kind %q in group %q", kind.Kind, kind.Group)
}

// versionsOf returns the served versions of a group, as far as they can be discovered.
func (s *apiScales) versionsOf(ctx context.Context, group string) []metav1.GroupVersionForDiscovery {
	if list, err := s.discovery.ServerGroupsWithContext(ctx); err == nil {
		if i := slices.IndexFunc(list.Groups, func(g metav1.APIGroup) bool { return g.Name == group }); i >= 0 {
			return list.Groups[i].Versions
		}
	}
	return nil
}

// lookUp returns the resource of a kind in exactly its version.
func (s *apiScales) lookUp(ctx context.Context, kind schema.GroupVersionKind) (schema.GroupVersionResource, bool) {
	if list, err := s.discovery.ServerResourcesForGroupVersionWithContext(ctx, kind.GroupVersion().String()); err == nil {
		i := slices.IndexFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Kind == kind.Kind && !strings.Contains(r.Name, "/") })
		if i >= 0 {
			return kind.GroupVersion().WithResource(list.APIResources[i].Name), true
		}
	}
	return schema.GroupVersionResource{}, false
}

// Get implements Scales.
func (s *apiScales) Get(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference) (*Target, error) {
	gv, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil {
		return nil, err
	}
	gvr, err := s.resourceOf(ctx, gv.WithKind(ref.Kind))
	if err != nil {
		return nil, err
	}
	root := "/apis/" + gvr.Group
	if gvr.Group == "" {
		root = "/api"
	}
	t := &Target{path: strings.Join([]string{root, gvr.Version, "namespaces", namespace, gvr.Resource, ref.Name, "scale"}, "/")}
	return t, s.read(ctx, t)
}

func (s *apiScales) read(ctx context.Context, t *Target) error {
	t.Scale = &autoscalingv1.Scale{}
	return s.client.Get().AbsPath(t.path).Do(ctx).Into(t.Scale)
}

// Update implements Scales. It overwrites a change by somebody else, which the next look takes into account.
func (s *apiScales) Update(ctx context.Context, t *Target, replicas int32) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		t.Scale.Spec.Replicas = replicas
		err := s.client.Put().AbsPath(t.path).Body(t.Scale).Do(ctx).Error()
		if err != nil {
			if again := s.read(ctx, t); again != nil {
				return again
			}
		}
		return err
	})
}
