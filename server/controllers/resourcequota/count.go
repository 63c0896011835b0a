package resourcequota

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"skiff/server/admission/quota"
)

var definitions = schema.GroupResource{Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"}

// count is one count of a namespace's objects, for all of its quotas.
type count struct {
	*reconciler
	namespace string
	quotas    []corev1.ResourceQuota
	meter     *quota.Meter
	discovery *resolver
	// tracked has the resources that the quotas limit.
	tracked map[schema.GroupResource]*tracked

	// used has the result for each quota, without the names that could not be counted.
	used []corev1.ResourceList
	// unserved is set if a quota limits a resource that does not exist.
	unserved bool
	// watched are the resources whose changes can change the result.
	watched sets.Set[schema.GroupResource]
}

// tracked is a resource that quotas limit.
type tracked struct {
	*quota.Evaluator
	// names has the names that its objects can use, by the index of the quota.
	names map[int][]corev1.ResourceName
}

func (r *reconciler) newCount(namespace string, quotas []corev1.ResourceQuota) *count {
	c := &count{
		reconciler: r, namespace: namespace, quotas: quotas, meter: quota.NewMeter(r.client, r.clock.Now()), discovery: newResolver(r.client.Discovery()),
		tracked: map[schema.GroupResource]*tracked{}, watched: sets.New[schema.GroupResource](),
	}
	for i := range quotas {
		c.used = append(c.used, corev1.ResourceList{})
		for name := range quotas[i].Spec.Hard {
			for _, e := range quota.Tracking(name) {
				t := c.tracked[e.Resource]
				if t == nil {
					t = &tracked{e, map[int][]corev1.ResourceName{}}
					c.tracked[e.Resource] = t
				}
				t.names[i] = append(t.names[i], name)
			}
		}
	}
	return c
}

// run counts all resources. If some fail, it still counts the others.
func (c *count) run(ctx context.Context) error {
	var errs []error
	var failed []*tracked
	for _, t := range c.tracked {
		if err := c.add(ctx, t); err != nil {
			errs, failed = append(errs, err), append(failed, t)
		}
	}
	// Several resources can use the same name, and a part of the sum would be too low.
	for _, t := range failed {
		for i, names := range t.names {
			for _, name := range names {
				delete(c.used[i], name)
			}
		}
	}
	if c.unserved {
		_, err := c.watch(ctx, definitions)
		errs = append(errs, err)
	}
	c.monitors.keep(c.namespace, c.watched)
	return errors.Join(errs...)
}

// watch makes changes of a resource queue the namespace. It returns nil if the resource is not served.
func (c *count) watch(ctx context.Context, r schema.GroupResource) (*served, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := c.monitors.watch(ctx, c.namespace, r, c.discovery)
	if s != nil {
		c.watched.Insert(r)
	}
	return s, err
}

// add adds the objects of one resource to the result.
func (c *count) add(ctx context.Context, t *tracked) error {
	for _, r := range t.Reads {
		if _, err := c.watch(ctx, r); err != nil {
			return err
		}
	}
	s, err := c.watch(ctx, t.Resource)
	if err != nil {
		return err
	}
	for i, names := range t.names {
		for _, name := range names {
			// A resource that was never served has no usage. One that was removed has no objects.
			_, before := c.quotas[i].Status.Used[name]
			if _, begun := c.used[i][name]; !begun && (before || s != nil && s.namespaced) {
				c.used[i][name] = resource.Quantity{Format: resource.DecimalSI}
			}
		}
	}
	if s == nil || !s.namespaced {
		c.unserved = c.unserved || s == nil
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	list, err := c.list(ctx, t.Evaluator, s.resource, c.namespace)
	if err != nil {
		return err
	}
	return meta.EachListItem(list, func(obj runtime.Object) error { return c.addObject(ctx, t, obj) })
}

func (c *count) addObject(ctx context.Context, t *tracked, obj runtime.Object) error {
	usage, err := c.meter.Usage(ctx, t.Evaluator, obj)
	if err != nil {
		return err
	}
	for i := range t.names {
		if !t.InScope(&c.quotas[i], obj) {
			continue
		}
		for name, q := range usage {
			if _, limited := c.quotas[i].Spec.Hard[name]; limited {
				sum := c.used[i][name]
				sum.Add(q)
				c.used[i][name] = sum
			}
		}
	}
	return nil
}
