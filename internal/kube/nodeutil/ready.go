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

// ReasonCannotStartPods is the reason of a node that is NotReady for lack of a container runtime or a pod network, but still
// knows which of its pods are ready.
const ReasonCannotStartPods = "KubeletCannotStartPods"

// ReportsPods reports whether the statuses of a node's pods can be relied on.
func ReportsPods(n *corev1.Node) bool {
	c := ReadyCondition(n)
	return IsReady(n) || c != nil && c.Status == corev1.ConditionFalse && c.Reason == ReasonCannotStartPods
}
