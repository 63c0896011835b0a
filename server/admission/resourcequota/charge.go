package resourcequota

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"

	"skiff/server/admission"
	"skiff/server/admission/quota"
)

// write is a write with what it uses.
type write struct {
	*admission.Attributes
	evaluator *quota.Evaluator
	// usage is that of the new object, and increase the part that the old one did not use. Neither has
	// zeros.
	usage, increase corev1.ResourceList
}

func measure(ctx context.Context, m *quota.Meter, e *quota.Evaluator, a *admission.Attributes) (*write, error) {
	usage, err := m.Usage(ctx, e, a.Object)
	if err != nil {
		return nil, err
	}
	if negative := quotav1.IsNegative(usage); len(negative) > 0 {
		return nil, a.Forbidden(fmt.Errorf("quota usage is negative for resource(s): %s", join(negative)))
	}
	w := &write{Attributes: a, evaluator: e, usage: quotav1.RemoveZeros(usage)}
	if w.increase = w.usage; a.OldObject == nil {
		return w, nil
	}
	before, err := m.Usage(ctx, e, a.OldObject)
	w.increase = quotav1.RemoveZeros(quotav1.SubtractWithNonNegativeResult(usage, before))
	return w, err
}

// charge adds the write to the quotas, and returns those that have changed.
func (w *write) charge(quotas []corev1.ResourceQuota, limited []LimitedResource) ([]runtime.Object, error) {
	matching, err := w.matching(quotas)
	if err != nil {
		return nil, err
	}
	if len(w.increase) > 0 || slices.ContainsFunc(matching, w.enters) {
		if err := w.checkLimited(limited, quotas, matching); err != nil {
			return nil, err
		}
	}
	var changed []runtime.Object
	for _, q := range matching {
		requested := w.increase
		if w.enters(q) {
			requested = w.usage
		}
		if requested = quotav1.Mask(requested, quotav1.ResourceNames(q.Status.Hard)); len(requested) == 0 {
			continue
		}
		used := quotav1.Add(q.Status.Used, requested)
		// A status reports what has already happened, so it is charged but not rejected.
		if ok, exceeded := quotav1.LessThanOrEqual(quotav1.Mask(used, quotav1.ResourceNames(requested)), q.Status.Hard); !ok && w.Subresource != "status" {
			return nil, w.Forbidden(fmt.Errorf("exceeded quota: %s, requested: %s, used: %s, limited: %s",
				q.Name, format(requested, exceeded), format(q.Status.Used, exceeded), format(q.Status.Hard, exceeded)))
		}
		q.Status.Used = used
		changed = append(changed, q)
	}
	return changed, nil
}

// matching returns the quotas that apply to the object, or an error if one of them cannot be checked.
func (w *write) matching(quotas []corev1.ResourceQuota) ([]*corev1.ResourceQuota, error) {
	var matching []*corev1.ResourceQuota
	for i := range quotas {
		q := &quotas[i]
		names := w.evaluator.Tracked(q.Status.Hard)
		if len(names) == 0 || !w.evaluator.InScope(q, w.Object) {
			continue
		}
		if err := w.evaluator.Check(w.Object, names); err != nil {
			return nil, w.Forbidden(fmt.Errorf("failed quota: %s: %w", q.Name, err))
		}
		if len(quotav1.Mask(q.Status.Used, names)) < len(names) {
			return nil, w.Forbidden(fmt.Errorf("status unknown for quota: %s, resources: %s", q.Name, join(names)))
		}
		matching = append(matching, q)
	}
	return matching, nil
}

// enters reports whether the quota has not counted the object before.
func (w *write) enters(q *corev1.ResourceQuota) bool {
	return w.OldObject == nil || !w.evaluator.InScope(q, w.OldObject)
}

// format returns "a=1,b=2" for the named entries of a list.
func format(list corev1.ResourceList, names []corev1.ResourceName) string {
	var parts []string
	for _, name := range slices.Sorted(slices.Values(names)) {
		if q, ok := list[name]; ok {
			parts = append(parts, string(name)+"="+q.String())
		}
	}
	return strings.Join(parts, ",")
}

func join(names []corev1.ResourceName) string {
	return strings.Join(quotav1.ToSet(names).List(), ",")
}
