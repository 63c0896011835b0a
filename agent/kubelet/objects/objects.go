// Package objects reads the ConfigMaps and Secrets that this node's pods refer to, and reports
// which pods are affected when one changes.
//
// Each object has its own watch, because the node authorizer allows a node nothing else.
package objects

import (
	"context"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
)

// Source provides ConfigMaps and Secrets. Objects are shared and must not be modified. Errors are
// API status errors, so that apierrors.IsNotFound works.
type Source interface {
	ConfigMap(ctx context.Context, namespace, name string) (*corev1.ConfigMap, error)
	Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error)
	// Track follows the objects that a pod refers to until Untrack is called. Repeated calls with
	// the same pod are cheap.
	Track(pod *corev1.Pod)
	Untrack(uid types.UID)
	// OnChange sets a function that is called when an object has changed, with the pods that refer
	// to it. It must be called before the first Track.
	OnChange(func(pods []types.UID))
	// Close stops all watches and waits for them to end.
	Close()
}

// ref identifies an object that a pod refers to.
type ref struct {
	secret          bool
	namespace, name string
}

// notFound returns a not-found error for an object. It uses the singular of the kind, which users
// know from events.
func notFound(r ref) error {
	kind := "configmap"
	if r.secret {
		kind = "secret"
	}
	return apierrors.NewNotFound(corev1.Resource(kind), r.name)
}

// index records which pods refer to which objects.
type index struct {
	mu     sync.Mutex
	byPod  map[types.UID]map[ref]bool
	byRef  map[ref]map[types.UID]bool
	notify func([]types.UID)
}

func newIndex() index {
	return index{byPod: map[types.UID]map[ref]bool{}, byRef: map[ref]map[types.UID]bool{}}
}

// track adds a pod, and returns the objects that no other pod referred to before.
func (i *index) track(pod *corev1.Pod) (added []ref) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if _, ok := i.byPod[pod.UID]; ok {
		// A pod's references are immutable, except that ephemeral containers can be added.
		if len(pod.Spec.EphemeralContainers) == 0 {
			return nil
		}
	}
	refs := i.byPod[pod.UID]
	if refs == nil {
		refs = map[ref]bool{}
		i.byPod[pod.UID] = refs
	}
	visit(pod, func(r ref) {
		refs[r] = true
		users := i.byRef[r]
		if users == nil {
			users = map[types.UID]bool{}
			i.byRef[r] = users
			added = append(added, r)
		}
		users[pod.UID] = true
	})
	return added
}

// untrack removes a pod, and returns the objects that no pod refers to any more.
func (i *index) untrack(uid types.UID) (removed []ref) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for r := range i.byPod[uid] {
		users := i.byRef[r]
		delete(users, uid)
		if len(users) == 0 {
			delete(i.byRef, r)
			removed = append(removed, r)
		}
	}
	delete(i.byPod, uid)
	return removed
}

// changed notifies the pods that refer to r.
func (i *index) changed(r ref) {
	i.mu.Lock()
	pods := slices.Collect(maps.Keys(i.byRef[r]))
	notify := i.notify
	i.mu.Unlock()
	if len(pods) > 0 && notify != nil {
		notify(pods)
	}
}

// References calls fn with every ConfigMap and Secret that the pod refers to.
func References(pod *corev1.Pod, fn func(secret bool, namespace, name string)) {
	visit(pod, func(r ref) { fn(r.secret, r.namespace, r.name) })
}

func visit(pod *corev1.Pod, fn func(ref)) {
	ns := pod.Namespace
	add := func(secret bool, name string) {
		if name != "" {
			fn(ref{secret, ns, name})
		}
	}
	for _, s := range pod.Spec.ImagePullSecrets {
		add(true, s.Name)
	}
	for i := range pod.Spec.Volumes {
		visitVolume(&pod.Spec.Volumes[i], add)
	}
	for i := range pod.Spec.InitContainers {
		visitContainer(pod.Spec.InitContainers[i].Env, pod.Spec.InitContainers[i].EnvFrom, add)
	}
	for i := range pod.Spec.Containers {
		visitContainer(pod.Spec.Containers[i].Env, pod.Spec.Containers[i].EnvFrom, add)
	}
	for i := range pod.Spec.EphemeralContainers {
		visitContainer(pod.Spec.EphemeralContainers[i].Env, pod.Spec.EphemeralContainers[i].EnvFrom, add)
	}
}

func visitVolume(v *corev1.Volume, add func(bool, string)) {
	switch {
	case v.ConfigMap != nil:
		add(false, v.ConfigMap.Name)
	case v.Secret != nil:
		add(true, v.Secret.SecretName)
	case v.Projected != nil:
		for _, s := range v.Projected.Sources {
			if s.ConfigMap != nil {
				add(false, s.ConfigMap.Name)
			}
			if s.Secret != nil {
				add(true, s.Secret.Name)
			}
		}
	}
}

func visitContainer(env []corev1.EnvVar, from []corev1.EnvFromSource, add func(bool, string)) {
	for _, e := range env {
		if e.ValueFrom != nil && e.ValueFrom.ConfigMapKeyRef != nil {
			add(false, e.ValueFrom.ConfigMapKeyRef.Name)
		}
		if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil {
			add(true, e.ValueFrom.SecretKeyRef.Name)
		}
	}
	for _, f := range from {
		if f.ConfigMapRef != nil {
			add(false, f.ConfigMapRef.Name)
		}
		if f.SecretRef != nil {
			add(true, f.SecretRef.Name)
		}
	}
}
