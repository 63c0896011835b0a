package pods

import (
	"context"
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"skiff/server/controllers/reconcile"
)

// Evict gives the pod the condition DisruptionTarget and deletes it, regardless of disruption budgets. If
// MustFail is true for the pod, it fails instead.
func Evict(ctx context.Context, client kubernetes.Interface, p *corev1.Pod, reason, message string, now time.Time) error {
	status := map[string]any{"conditions": []corev1.PodCondition{{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastTransitionTime: metav1.NewTime(now),
	}}}
	if MustFail(p) {
		status["phase"] = corev1.PodFailed
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": p.UID}, "status": status})
	if err != nil {
		return err
	}
	c := client.CoreV1().Pods(p.Namespace)
	if _, err := c.Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status"); err != nil && !apierrors.IsNotFound(err) || MustFail(p) {
		return err
	}
	return reconcile.IgnoreGone(c.Delete(ctx, p.Name, *metav1.NewPreconditionDeleteOptions(string(p.UID))))
}
