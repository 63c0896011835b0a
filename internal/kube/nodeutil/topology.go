package nodeutil

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// TopologyKeysAnnotation lists, separated by commas, the labels that a node has given itself for its CSI
// drivers. Unlike a driver's entry in the CSINode, it stays as long as these labels do.
const TopologyKeysAnnotation = "skiff.io/csi-topology-keys"

// TopologyKeys returns the keys in a node's TopologyKeysAnnotation.
func TopologyKeys(node *corev1.Node) []string {
	return strings.FieldsFunc(node.Annotations[TopologyKeysAnnotation], func(r rune) bool { return r == ',' })
}
