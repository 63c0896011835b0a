package volumes

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/storage/volume"
)

// index is the name of the informer's index.
const index = "skiff.volume"

// NeverBound is the message in the status of a released volume that no claim of this cluster has had. It may come from a
// backup or another cluster, together with its claim.
const NeverBound = "The volume's PVC has never been bound to it in this cluster."

// AddIndex adds the index for OfClaim and Unclaimed to an informer of PersistentVolumes. It can be called
// repeatedly.
func AddIndex(informer cache.SharedIndexInformer) error {
	if informer.GetIndexer().GetIndexers()[index] != nil {
		return nil
	}
	if err := informer.AddIndexers(cache.Indexers{index: keys}); err != nil {
		return fmt.Errorf("index persistent volumes: %w", err)
	}
	return nil
}

// keys returns "claim/NAMESPACE/NAME" for a volume with a claim, and "class/NAME" for the others.
func keys(obj any) ([]string, error) {
	v, ok := obj.(*corev1.PersistentVolume)
	if !ok {
		return nil, nil
	}
	if ref := v.Spec.ClaimRef; ref != nil {
		return []string{ofClaim(ref.Namespace, ref.Name)}, nil
	}
	return []string{ofClass(volume.GetPersistentVolumeClass(v))}, nil
}

func ofClaim(namespace, name string) string { return "claim/" + namespace + "/" + name }
func ofClass(name string) string            { return "class/" + name }

// OfClaim returns the volumes whose spec.claimRef has this name. They may be reserved for the claim,
// bound to it, or left over from an earlier claim with the same name.
func OfClaim(ix cache.Indexer, namespace, name string) ([]*corev1.PersistentVolume, error) {
	return by(ix, ofClaim(namespace, name))
}

// Unclaimed returns the volumes of a class that have no spec.claimRef. The class may be empty.
func Unclaimed(ix cache.Indexer, class string) ([]*corev1.PersistentVolume, error) {
	return by(ix, ofClass(class))
}

func by(ix cache.Indexer, key string) ([]*corev1.PersistentVolume, error) {
	objs, err := ix.ByIndex(index, key)
	if err != nil {
		return nil, fmt.Errorf("list persistent volumes: %w", err)
	}
	list := make([]*corev1.PersistentVolume, 0, len(objs))
	for _, o := range objs {
		list = append(list, o.(*corev1.PersistentVolume))
	}
	return list, nil
}
