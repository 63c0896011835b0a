package nodeipam

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
)

// byPodCIDR is the name of the index of nodes by their pod CIDRs, without host bits. With it, the
// cost of a new node does not depend on the number of nodes.
const byPodCIDR = "podCIDR"

// addIndexer adds the index, unless an earlier leadership of this server has.
func addIndexer(nodes cache.SharedIndexInformer) error {
	if nodes.GetIndexer().GetIndexers()[byPodCIDR] != nil {
		return nil
	}
	if err := nodes.AddIndexers(cache.Indexers{byPodCIDR: podCIDRKeys}); err != nil {
		return fmt.Errorf("index nodes: %w", err)
	}
	return nil
}

func podCIDRKeys(obj any) (keys []string, _ error) {
	if node, ok := obj.(*corev1.Node); ok {
		for _, cidr := range node.Spec.PodCIDRs {
			if p, err := netip.ParsePrefix(cidr); err == nil {
				keys = append(keys, p.Masked().String())
			}
		}
	}
	return keys, nil
}

// holders returns the nodes that have this block.
func (r *reconciler) holders(block netip.Prefix) (nodes []*corev1.Node) {
	objs, _ := r.index.ByIndex(byPodCIDR, block.Masked().String()) // fails only if there is no such index
	for _, obj := range objs {
		nodes = append(nodes, obj.(*corev1.Node))
	}
	return nodes
}
