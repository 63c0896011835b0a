package nodeutil

import (
	corev1 "k8s.io/api/core/v1"
	nodehelpers "k8s.io/component-helpers/node/util"
)

// ReadyCondition returns the node's condition Ready, nil if it has none yet.
func ReadyCondition(n *corev1.Node) *corev1.NodeCondition {
	_, c := nodehelpers.GetNodeCondition(&n.Status, corev1.NodeReady)
	return c
}

// IsReady reports whether the node's condition Ready is True.
func IsReady(n *corev1.Node) bool {
	c := ReadyCondition(n)
	return c != nil && c.Status == corev1.ConditionTrue
}
