package persistentvolumebinder

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/storage/volume"

	"skiff/server/controllers/reconcile"
)

// byWish is an index of the pending claims by what they wait for.
const byWish = "skiff.pending"

// withoutClass is the index key of claims that get the default class.
const withoutClass = "default"

func ofClass(name string) string    { return "class/" + name }
func requesting(name string) string { return "volume/" + name }
func onNode(name string) string     { return "node/" + name }

func addPendingIndex(informer cache.SharedIndexInformer) error {
	if informer.GetIndexer().GetIndexers()[byWish] != nil {
		return nil
	}
	if err := informer.AddIndexers(cache.Indexers{byWish: wishes}); err != nil {
		return fmt.Errorf("index claims: %w", err)
	}
	return nil
}

func wishes(obj any) ([]string, error) {
	c, ok := obj.(*corev1.PersistentVolumeClaim)
	if !ok || !isPending(c) {
		return nil, nil
	}
	if c.Spec.VolumeName != "" {
		return []string{requesting(c.Spec.VolumeName)}, nil
	}
	keys := []string{ofClass(volume.GetPersistentVolumeClaimClass(c))}
	if !volume.PersistentVolumeClaimHasClass(c) {
		keys = append(keys, withoutClass)
	}
	if node := c.Annotations[volume.AnnSelectedNode]; node != "" {
		keys = append(keys, onNode(node))
	}
	return keys, nil
}

// pending returns the pending claims with this index key.
func (r *reconciler) pending(key string) []*corev1.PersistentVolumeClaim {
	objs, _ := r.claims.ByIndex(byWish, key) // fails only without the index
	list := make([]*corev1.PersistentVolumeClaim, 0, len(objs))
	for _, o := range objs {
		list = append(list, o.(*corev1.PersistentVolumeClaim))
	}
	return list
}

func (r *reconciler) enqueuePending(key string, enqueue func(string)) {
	for _, c := range r.pending(key) {
		enqueue(reconcile.Key(c))
	}
}
