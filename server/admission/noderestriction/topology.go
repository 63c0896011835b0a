package noderestriction

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
)

// withoutTopology returns the labels that a node may not change. It may add those that describe for its CSI
// drivers where it is: keys that are in its CSINode. A node writes its CSINode itself, so a key does not
// count if another node has the label for another reason, such as one that an administrator has set to
// control scheduling.
func (p *Plugin) withoutTopology(ctx context.Context, w write, old *corev1.Node, changed []string) ([]string, error) {
	if len(changed) == 0 {
		return nil, nil
	}
	list, err := p.Client.StorageV1().CSINodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list CSINodes: %w", err)
	}
	type report struct{ node, key string }
	reported := map[report]bool{}
	for i := range list.Items {
		for _, d := range list.Items[i].Spec.Drivers {
			for _, key := range d.TopologyKeys {
				reported[report{list.Items[i].Name, key}] = true
			}
		}
	}
	return slices.DeleteFunc(changed, func(key string) bool {
		if _, had := old.Labels[key]; had || ForbiddenLabel(key) || !reported[report{w.node, key}] {
			return false
		}
		other, err := p.other(w.node, func(n *corev1.Node) bool {
			_, has := n.Labels[key]
			return has && !reported[report{n.Name, key}] && !slices.Contains(nodeutil.TopologyKeys(n), key)
		})
		return err == nil && other == ""
	}), nil
}
