// Package resourceclaim manages the life of ResourceClaims apart from their allocation, which is the
// scheduler's task (KEP-4381). It creates the claims of pods from templates, reserves claims for pods that
// bypassed the scheduler, and frees the devices when the last pod is done with them.
package resourceclaim

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	resourcelisters "k8s.io/client-go/listers/resource/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

const (
	// podPrefix marks the keys of pods. Other keys are those of claims.
	podPrefix = "pod!"

	// Indexes of pods.
	byClaim    = "skiff.resourceclaim"
	byTemplate = "skiff.resourceclaimtemplate"
)

// New returns the controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder) (reconcile.Controller, error) {
	pod, claims, templates := f.Pods().Informer(), f.ResourceClaims(), f.ResourceClaimTemplates()
	for name, keys := range map[string]func(*corev1.Pod) []string{byClaim: claimKeys, byTemplate: templateKeys} {
		if err := reconcile.AddIndex(pod, name, keys); err != nil {
			return reconcile.Controller{}, fmt.Errorf("index pods: %w", err)
		}
	}
	enqueuePods := func(index, key string, enqueue func(string)) {
		for _, p := range reconcile.ByIndex[corev1.Pod](pod, index, key) {
			enqueue(podPrefix + reconcile.Key(p))
		}
	}
	return reconcile.Controller{
		Name: "resource_claim", Workers: 8,
		Reconciler: &reconciler{client: client, events: events, pods: f.Pods().Lister(), claims: claims.Lister(), templates: templates.Lister()},
		Sources: []reconcile.Source{
			reconcile.Watch(pod, onPod),
			reconcile.For(claims.Informer()),
			reconcile.Watch(claims.Informer(), func(old, new *resourcev1.ResourceClaim, enqueue func(string)) {
				new = cmp.Or(new, old)
				enqueuePods(byClaim, reconcile.Key(new), enqueue)
			}),
			reconcile.Watch(templates.Informer(), func(old, new *resourcev1.ResourceClaimTemplate, enqueue func(string)) {
				if old == nil {
					enqueuePods(byTemplate, reconcile.Key(new), enqueue)
				}
			}),
		},
	}, nil
}

func claimKeys(pod *corev1.Pod) (keys []string) {
	for name := range resourceclaim.PodClaims(pod) {
		keys = append(keys, pod.Namespace+"/"+name)
	}
	return keys
}

func templateKeys(pod *corev1.Pod) (keys []string) {
	for _, c := range pod.Spec.ResourceClaims {
		if c.ResourceClaimTemplateName != nil {
			keys = append(keys, pod.Namespace+"/"+*c.ResourceClaimTemplateName)
		}
	}
	return keys
}

func onPod(old, new *corev1.Pod, enqueue func(string)) {
	release := func(pod *corev1.Pod) {
		for _, key := range claimKeys(pod) {
			enqueue(key)
		}
	}
	if old != nil && (new == nil || new.UID != old.UID) {
		release(old)
	}
	switch {
	case new == nil:
	case isDone(new):
		release(new)
	case len(new.Spec.ResourceClaims) > 0:
		enqueue(podPrefix + reconcile.Key(new))
	}
}

// isDone reports whether the pod has no containers that run, and will not get any.
func isDone(pod *corev1.Pod) bool {
	return pods.IsTerminal(pod) || pod.DeletionTimestamp != nil && pod.Spec.NodeName == ""
}

type reconciler struct {
	client    kubernetes.Interface
	events    record.EventRecorder
	pods      corelisters.PodLister
	claims    resourcelisters.ResourceClaimLister
	templates resourcelisters.ResourceClaimTemplateLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	key, isPod := strings.CutPrefix(key, podPrefix)
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	if isPod {
		return reconcile.Result{}, r.syncPod(ctx, namespace, name)
	}
	return reconcile.Result{}, reconcile.IgnoreNotFound(r.syncClaim(ctx, namespace, name))
}
