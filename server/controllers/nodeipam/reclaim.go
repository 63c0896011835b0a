package nodeipam

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/handover"
)

// probation is the age from which a node keeps its block even if it stops reporting and other nodes
// need one. Without this rule, anyone with a join token could register fake nodes and exhaust all
// blocks permanently within seconds.
const probation = 10 * time.Minute

// isReclaimable reports whether a node stopped reporting during its probation. Nodes cannot forge
// these timestamps, because NodeRestriction does not let them set their own status to Unknown.
func isReclaimable(n *corev1.Node) bool {
	c := nodeutil.ReadyCondition(n)
	return c != nil && !handover.IsHeld(n) && c.Status == corev1.ConditionUnknown && c.LastTransitionTime.Sub(n.CreationTimestamp.Time) < probation
}

// reclaim deletes a reclaimable node to free its block for a waiting one. It reports whether it
// found one. The deleted node registers again when it returns.
func (r *reconciler) reclaim(ctx context.Context, waiting *corev1.Node) (bool, error) {
	all, err := r.nodes.List(labels.Everything())
	if err != nil {
		return false, err
	}
	for _, n := range all {
		if len(n.Spec.PodCIDRs) == 0 || !isReclaimable(n) || n.DeletionTimestamp != nil {
			continue
		}
		err := r.client.CoreV1().Nodes().Delete(ctx, n.Name, metav1.DeleteOptions{
			Preconditions: &metav1.Preconditions{UID: &n.UID, ResourceVersion: &n.ResourceVersion},
		})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil { // after a conflict, the retry sees whether the node is reporting again
			return false, fmt.Errorf("delete node %s to reclaim its pod CIDRs: %w", n.Name, err)
		}
		r.events.Eventf(n, corev1.EventTypeNormal, "CIDRReclaimed",
			"Node %s was deleted because it stopped reporting within %s of its registration and node %s needs a pod CIDR", n.Name, probation, waiting.Name)
		return true, nil
	}
	return false, nil
}
