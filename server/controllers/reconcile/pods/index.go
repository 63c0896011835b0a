package pods

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/volumes"
)

// Names of the indexes that AddIndexers adds.
const (
	byController = "skiff.controller"
	byNode       = "skiff.node"
	byIdle       = "skiff.idle"
	byClaim      = "skiff.claim"
)

// AddIndexers adds indexes of pods by controller, by node and by claim, and of idle pods for CreationLimiter.
// It must be called before the informer starts and can be called repeatedly.
func AddIndexers(informer cache.SharedIndexInformer) error {
	have := informer.GetIndexer().GetIndexers()
	add := cache.Indexers{}
	for name, f := range map[string]cache.IndexFunc{byController: controllerKey, byNode: nodeKey, byIdle: idleKeys, byClaim: claimKeys} {
		if have[name] == nil {
			add[name] = f
		}
	}
	if len(add) == 0 {
		return nil
	}
	if err := informer.AddIndexers(add); err != nil {
		return fmt.Errorf("index pods: %w", err)
	}
	return nil
}

func controllerKey(obj any) ([]string, error) {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return nil, nil
	}
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
		return []string{ownedBy(pod.Namespace, ref.UID)}, nil
	}
	return []string{ownedBy(pod.Namespace, "")}, nil
}

// ownedBy returns an index key. It includes the namespace, because references to owners in other
// namespaces are invalid.
func ownedBy(namespace string, uid types.UID) string { return namespace + "/" + string(uid) }

// idleKeys returns the namespace and the owner of an idle pod, and nothing for other pods. See
// CreationLimiter.Allowed.
func idleKeys(obj any) ([]string, error) {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return nil, nil
	}
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil || !isIdle(pod, ref) {
		return nil, nil
	}
	return []string{pod.Namespace, ownedBy(pod.Namespace, ref.UID)}, nil
}

func nodeKey(obj any) ([]string, error) {
	pod, ok := obj.(*corev1.Pod)
	if !ok || pod.Spec.NodeName == "" {
		return nil, nil
	}
	return []string{pod.Spec.NodeName}, nil
}

// claimKeys returns the keys of the PersistentVolumeClaims in the pod's volumes.
func claimKeys(obj any) (keys []string, err error) {
	if pod, ok := obj.(*corev1.Pod); ok {
		for name := range volumes.Claims(pod) {
			keys = append(keys, pod.Namespace+"/"+name)
		}
	}
	return keys, nil
}

// UsingClaim returns the pods that have the claim in their volumes.
func UsingClaim(ix cache.Indexer, claim *corev1.PersistentVolumeClaim) ([]*corev1.Pod, error) {
	list, err := by(ix, byClaim, claim.Namespace+"/"+claim.Name)
	return slices.DeleteFunc(list, func(p *corev1.Pod) bool { return !volumes.Uses(p, claim) }), err
}

// ControlledBy returns the pods that owner controls.
func ControlledBy(ix cache.Indexer, owner metav1.Object) ([]*corev1.Pod, error) {
	return by(ix, byController, ownedBy(owner.GetNamespace(), owner.GetUID()))
}

// ControlledOrOrphaned returns the pods that owner controls and the pods in its namespace without a
// controller.
func ControlledOrOrphaned(ix cache.Indexer, owner metav1.Object) ([]*corev1.Pod, error) {
	own, err := ControlledBy(ix, owner)
	if err != nil {
		return nil, err
	}
	free, err := by(ix, byController, ownedBy(owner.GetNamespace(), ""))
	return append(own, free...), err
}

// OnNode returns the pods on a node.
func OnNode(ix cache.Indexer, node string) ([]*corev1.Pod, error) { return by(ix, byNode, node) }

func by(ix cache.Indexer, index, key string) ([]*corev1.Pod, error) {
	objs, err := ix.ByIndex(index, key)
	if err != nil {
		return nil, fmt.Errorf("list pods by %s: %w", index, err)
	}
	out := make([]*corev1.Pod, 0, len(objs))
	for _, o := range objs {
		out = append(out, o.(*corev1.Pod))
	}
	return out, nil
}
