// Package limitranger implements the admission plugin LimitRanger. It sets default requests and
// limits from the namespace's LimitRanges, and rejects pods and claims outside of their bounds.
package limitranger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/cache"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/server/admission"
)

// Plugin is the admission plugin LimitRanger.
type Plugin struct {
	lister corelisters.LimitRangeLister
	live   Live
	// without has the namespaces that had no limit ranges when they were last read with live.
	without *cache.Expiring
}

// Live returns the limit ranges of a namespace from the API server.
type Live func(ctx context.Context, namespace string) ([]corev1.LimitRange, error)

// An empty cache may be behind: the server has just started, or a namespace was created together
// with its limit range and its pods. Like upstream, the plugin checks that once per liveInterval.
const liveInterval = 30 * time.Second

// New returns the plugin.
func New(lister corelisters.LimitRangeLister, live Live) *Plugin {
	return &Plugin{lister, live, cache.NewExpiring()}
}

// Name implements admission.Plugin.
func (*Plugin) Name() string { return "LimitRanger" }

// Admit implements admission.Mutator.
func (p *Plugin) Admit(ctx context.Context, a *admission.Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	if !ok || !applies(a) {
		return nil
	}
	ranges, err := p.ranges(ctx, a)
	if err != nil {
		return err
	}
	if combinations(ranges, pod) > maxCombinations {
		return a.Forbidden(errTooManyCombinations)
	}
	for _, r := range ranges {
		setDefaults(r, pod)
	}
	return nil
}

// maxCombinations limits the defaults that a pod gets, and the comparisons for it. The largest pod can have 190 values in limit ranges.
const maxCombinations = 50_000

var errTooManyCombinations = errors.New("the limit ranges of the namespace have too many values for a pod with so many containers: remove some")

// combinations returns the product of a pod's containers and the values in limit ranges.
func combinations(ranges []*corev1.LimitRange, pod *corev1.Pod) (values int64) {
	for _, r := range ranges {
		for i := range r.Spec.Limits {
			l := &r.Spec.Limits[i]
			values += int64(1 + len(l.Min) + len(l.Max) + len(l.Default) + len(l.DefaultRequest) + len(l.MaxLimitRequestRatio))
		}
	}
	return values * int64(len(pod.Spec.Containers)+len(pod.Spec.InitContainers))
}

// Validate implements admission.Validator.
func (p *Plugin) Validate(ctx context.Context, a *admission.Attributes) error {
	if !applies(a) {
		return nil
	}
	ranges, err := p.ranges(ctx, a)
	if err != nil {
		return err
	}
	if pod, ok := a.Object.(*corev1.Pod); ok && combinations(ranges, pod) > maxCombinations {
		return a.Forbidden(errTooManyCombinations) // a webhook may have added containers
	}
	for _, r := range ranges {
		switch o := a.Object.(type) {
		case *corev1.Pod:
			err = checkPod(r, o)
		case *corev1.PersistentVolumeClaim:
			err = checkClaim(r, o)
		}
		if err != nil {
			return a.Forbidden(err)
		}
	}
	return nil
}

// applies reports whether the write sets resources: it creates or resizes a pod, or writes a claim.
func applies(a *admission.Attributes) bool {
	if a.OldObject != nil {
		if o, err := meta.Accessor(a.OldObject); err == nil && o.GetDeletionTimestamp() != nil {
			return false
		}
	}
	switch a.Operation {
	case admission.Create:
		return a.Is("", "pods", "") || a.Is("", "persistentvolumeclaims", "")
	case admission.Update:
		return a.Is("", "pods", "resize") || a.Is("", "persistentvolumeclaims", "")
	}
	return false
}

// ranges returns the limit ranges of the write's namespace. They are sorted, so that the same default
// always wins.
func (p *Plugin) ranges(ctx context.Context, a *admission.Attributes) ([]*corev1.LimitRange, error) {
	list, err := p.lister.LimitRanges(a.Namespace).List(labels.Everything())
	if err != nil {
		return nil, a.Forbidden(fmt.Errorf("unable to %s %v at this time because there was an error enforcing limit ranges", a.Operation, a.Resource))
	}
	if _, checked := p.without.Get(a.Namespace); len(list) == 0 && !checked {
		items, err := p.live(ctx, a.Namespace)
		if err != nil {
			return nil, fmt.Errorf("read the limit ranges of namespace %s: %w", a.Namespace, err)
		}
		if len(items) == 0 {
			p.without.Set(a.Namespace, nil, liveInterval)
		}
		for i := range items {
			list = append(list, &items[i])
		}
	}
	slices.SortFunc(list, func(a, b *corev1.LimitRange) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
