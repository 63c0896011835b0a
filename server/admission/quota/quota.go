// Package quota measures what objects use of a ResourceQuota. The admission plugin, which charges
// writes, and the controller, which counts what exists, share it, so that they always agree.
//
//	e := quota.For(schema.GroupResource{Resource: "pods"})
//	if e.InScope(q, pod) {
//		usage, err := quota.NewMeter(client, now).Usage(ctx, e, pod)
//	}
package quota

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

const countPrefix = "count/"

// Evaluator has the rules for the objects of one resource. Each object counts as
// count/RESOURCE.GROUP; the functions, which may be nil, add to that.
type Evaluator struct {
	Resource schema.GroupResource
	// Reads are the cluster-scoped resources that the usage depends on.
	Reads []schema.GroupResource
	// alias is another name for the number of objects, from the time before count/.
	alias corev1.ResourceName

	tracks func(corev1.ResourceName) bool
	usage  func(context.Context, *Meter, runtime.Object) (corev1.ResourceList, error)
	// inScope is nil if the objects are in no scope.
	inScope func(corev1.ScopedResourceSelectorRequirement, runtime.Object) bool
	// chargesUpdate reports whether an update through a subresource, or "", can increase the usage.
	chargesUpdate func(subresource string, obj, old runtime.Object) bool
	changed       func(obj, old runtime.Object) bool
	check         func(obj runtime.Object, names []corev1.ResourceName) error
	// list is nil if the objects' metadata is enough to count them.
	list func(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error)
}

// evaluators are those with more than the general rule.
var evaluators = []*Evaluator{
	pods, services, volumeClaims, resourceClaims,
	{Resource: schema.GroupResource{Resource: "configmaps"}, alias: corev1.ResourceConfigMaps},
	{Resource: schema.GroupResource{Resource: "replicationcontrollers"}, alias: corev1.ResourceReplicationControllers},
	{Resource: schema.GroupResource{Resource: "resourcequotas"}, alias: corev1.ResourceQuotas},
	{Resource: schema.GroupResource{Resource: "secrets"}, alias: corev1.ResourceSecrets},
}

// For returns the evaluator of a resource, or nil if quotas do not apply to it.
func For(r schema.GroupResource) *Evaluator {
	for _, e := range evaluators {
		if e.Resource == r {
			return e
		}
	}
	if isIgnored(r) {
		return nil
	}
	return &Evaluator{Resource: r}
}

// isIgnored reports whether the resource is never counted: events expire, and the others are not
// stored in a namespace.
func isIgnored(r schema.GroupResource) bool {
	switch r.Group {
	case "":
		return r.Resource == "events" || r.Resource == "bindings" || r.Resource == "namespaces"
	case "events.k8s.io", "authentication.k8s.io", "authorization.k8s.io":
		return true
	}
	return false
}

// Tracking returns the evaluators whose objects can use what a quota limits under this name.
func Tracking(name corev1.ResourceName) []*Evaluator {
	if r, ok := strings.CutPrefix(string(name), countPrefix); ok {
		if e := For(schema.ParseGroupResource(r)); e != nil {
			return []*Evaluator{e}
		}
		return nil
	}
	return slices.DeleteFunc(slices.Clone(evaluators), func(e *Evaluator) bool { return !e.Tracks(name) })
}

func (e *Evaluator) countName() corev1.ResourceName {
	return corev1.ResourceName(countPrefix + e.Resource.String())
}

// Tracks reports whether the objects can use what a quota limits under this name.
func (e *Evaluator) Tracks(name corev1.ResourceName) bool {
	if strings.HasPrefix(string(name), countPrefix) {
		return name == e.countName()
	}
	return name != "" && name == e.alias || e.tracks != nil && e.tracks(name)
}

// Tracked returns the names in the list that the objects can use, sorted.
func (e *Evaluator) Tracked(hard corev1.ResourceList) []corev1.ResourceName {
	var names []corev1.ResourceName
	for name := range hard {
		if e.Tracks(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ChargesUpdate reports whether quotas must check an update. Each create must be checked.
func (e *Evaluator) ChargesUpdate(subresource string, obj, old runtime.Object) bool {
	return e.chargesUpdate != nil && e.chargesUpdate(subresource, obj, old)
}

// Changed reports whether an object's usage or scopes may differ from those of old.
func (e *Evaluator) Changed(obj, old runtime.Object) bool {
	return e.changed != nil && e.changed(obj, old)
}

// Check returns an error if the object does not state how much it needs of one of the names.
func (e *Evaluator) Check(obj runtime.Object, names []corev1.ResourceName) error {
	if e.check == nil {
		return nil
	}
	return e.check(obj, names)
}

// List returns the current list of a namespace's objects, or nil if their metadata is enough to
// measure them.
func (e *Evaluator) List(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error) {
	if e.list == nil {
		return nil, nil
	}
	return e.list(ctx, c, namespace)
}

// Meter measures objects of one namespace at one point in time. It is not safe for concurrent use.
type Meter struct {
	client kubernetes.Interface
	now    time.Time
	// Expires is the earliest time at which a measured object's usage ends by itself, zero if never.
	Expires time.Time
	// extendedResources are the extended resources of device classes, nil until they are needed.
	extendedResources map[string]string
	// firstClaims has each pod's oldest claim for extended resources, nil until they are needed.
	firstClaims map[types.UID]*resourcev1.ResourceClaim
}

// NewMeter returns a meter. It only uses the client for resource claims, whose usage depends on
// other objects.
func NewMeter(client kubernetes.Interface, now time.Time) *Meter {
	return &Meter{client: client, now: now}
}

// Usage returns what an object of the evaluator's resource uses.
func (m *Meter) Usage(ctx context.Context, e *Evaluator, obj runtime.Object) (corev1.ResourceList, error) {
	usage := corev1.ResourceList{}
	if e.usage != nil {
		var err error
		if usage, err = e.usage(ctx, m, obj); err != nil {
			return nil, err
		}
	}
	usage[e.countName()] = number(1)
	if e.alias != "" {
		usage[e.alias] = number(1)
	}
	return usage, nil
}

func number(n int64) resource.Quantity { return *resource.NewQuantity(n, resource.DecimalSI) }
