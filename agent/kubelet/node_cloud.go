package kubelet

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The names in k8s.io/cloud-provider/api.
const (
	// uninitializedTaint keeps pods off a node until the cloud controller manager has removed it.
	uninitializedTaint = "node.cloudprovider.kubernetes.io/uninitialized"
	// providedIPAnnotation tells the cloud controller manager which of the machine's addresses to use.
	providedIPAnnotation = "alpha.kubernetes.io/provided-node-ip"
)

// CloudConfig configures a node whose machine is in a cloud.
type CloudConfig struct {
	// External leaves the node's initialization and its addresses to a cloud controller manager.
	External bool
	// ProvidedIPs is set if the user has chosen Config.NodeIPs.
	ProvidedIPs bool
}

func isUninitialized(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == uninitializedTaint })
}

// taintForCloud adds the taint that makes the cloud controller manager initialize a new node.
func (m *nodeStatusManager) taintForCloud(n *corev1.Node) {
	if m.cfg.Cloud.External && !isUninitialized(n) {
		n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: uninitializedTaint, Value: "true", Effect: corev1.TaintEffectNoSchedule})
	}
}

// annotateForCloud sets or removes the annotation with the addresses that the user has chosen.
func (m *nodeStatusManager) annotateForCloud(n *corev1.Node) {
	if !m.cfg.Cloud.External || !m.cfg.Cloud.ProvidedIPs {
		delete(n.Annotations, providedIPAnnotation)
		return
	}
	var ips []string
	for _, ip := range m.cfg.NodeIPs {
		ips = append(ips, ip.String())
	}
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, providedIPAnnotation, strings.Join(ips, ","))
}

// cloudHasAddresses reports whether the node's addresses belong to the cloud controller manager. Until
// it has initialized the node, the kubelet reports its own: the pod network needs them, and the cloud
// controller manager may be a pod.
func (m *nodeStatusManager) cloudHasAddresses(n *corev1.Node) bool {
	return m.cfg.Cloud.External && len(n.Status.Addresses) > 0 && !isUninitialized(n)
}
