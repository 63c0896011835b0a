// Package interpodaffinity provides the plugin for required and preferred affinity and
// anti-affinity between pods. The terms of existing pods that match the new pod count as well.
package interpodaffinity

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

const name = "InterPodAffinity"

// Plugin is the InterPodAffinity plugin.
type Plugin struct {
	namespaces corelisters.NamespaceLister
	synced     cache.DoneChecker
	sums       *sums
}

// sums contains the domains of the existing pods that affected recent pods. The pod's own terms and
// those of the existing pods are kept apart, because the former do not depend on the pod's labels,
// which differ between the pods of a StatefulSet or an indexed Job.
type sums struct {
	required                                           framework.Sums[matchingPods]
	existingAntiAffinity, preferred, existingPreferred framework.Sums[topologySums]
}

// incoming contains everything about a pod that the terms of existing pods can select.
type incoming struct {
	namespace               string
	labels, namespaceLabels labels.Set
}

func (p Plugin) incoming(pod *corev1.Pod) *incoming {
	return &incoming{pod.Namespace, pod.Labels, p.labels(pod.Namespace)}
}

// ownTerms contains a pod's required or its preferred terms, resolved.
type ownTerms struct{ affinity, antiAffinity []framework.AffinityTerm }

func (p Plugin) ownTerms(affinity, antiAffinity []framework.AffinityTerm) (terms ownTerms, err error) {
	if terms.affinity, err = p.resolve(affinity); err == nil {
		terms.antiAffinity, err = p.resolve(antiAffinity)
	}
	return terms, err
}

// New returns the plugin, which reads namespace labels from informers.
func New(informers informers.Factory) Plugin {
	namespaces := informers.Namespaces()
	return Plugin{namespaces.Lister(), namespaces.Informer().HasSyncedChecker(), &sums{}}
}

// Name implements framework.Plugin.
func (Plugin) Name() string { return name }

// Caches implements framework.InformedPlugin.
func (p Plugin) Caches() []cache.DoneChecker { return []cache.DoneChecker{p.synced} }

// resolve replaces the terms' namespace selectors by namespace names, so that matching does not
// need the labels of each pod's namespace.
func (p Plugin) resolve(terms []framework.AffinityTerm) ([]framework.AffinityTerm, error) {
	resolved := make([]framework.AffinityTerm, len(terms))
	for i, term := range terms {
		var err error
		if resolved[i], err = term.Resolve(p.list); err != nil {
			return nil, err
		}
	}
	return resolved, nil
}

func (p Plugin) list(selector labels.Selector) (names []string, err error) {
	namespaces, err := p.namespaces.List(selector)
	for _, namespace := range namespaces {
		names = append(names, namespace.Name)
	}
	return names, err
}

// labels returns a namespace's labels, nil if it is unknown.
func (p Plugin) labels(namespace string) labels.Set {
	if ns, err := p.namespaces.Get(namespace); err == nil {
		return ns.Labels
	}
	return nil
}

// matchesAll reports whether all of the resolved terms match the pod. It returns false if there are
// no terms.
func matchesAll(terms []framework.AffinityTerm, pod *corev1.Pod) bool {
	return len(terms) > 0 && !slices.ContainsFunc(terms, func(t framework.AffinityTerm) bool { return !t.Matches(pod, nil) })
}

// matchesAny reports whether any of the terms matches the pod. namespace contains the labels of the
// pod's namespace.
func matchesAny(terms []framework.AffinityTerm, pod *corev1.Pod, namespace labels.Set) bool {
	return slices.ContainsFunc(terms, func(t framework.AffinityTerm) bool { return t.Matches(pod, namespace) })
}
