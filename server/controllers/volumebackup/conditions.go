package volumebackup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/printable"
	"skiff/internal/protocol/volumedata"
)

// The conditions of a claim. The lastProbeTime of the first two is the time of the data in the copy.
const (
	backedUp     corev1.PersistentVolumeClaimConditionType = "BackedUp"
	standbyReady corev1.PersistentVolumeClaimConditionType = "StandbyReady"
	transferring corev1.PersistentVolumeClaimConditionType = "Transferring"
)

func conditionsOf(v *volume) (list []corev1.PersistentVolumeClaimCondition) {
	add := func(kind corev1.PersistentVolumeClaimConditionType, at time.Time, reason, text, failure string) {
		c := corev1.PersistentVolumeClaimCondition{Type: kind, Status: corev1.ConditionTrue, LastProbeTime: metav1.NewTime(at).Rfc3339Copy(), Reason: reason, Message: text}
		if failure != "" {
			c.Status, c.Reason, c.Message = corev1.ConditionFalse, "Failed", failure
		} else if at.IsZero() && kind != transferring {
			c.Status, c.Reason, c.Message = corev1.ConditionFalse, "Copying", "The first copy is being made"
		}
		list = append(list, c)
	}
	if b := v.status.Backup; !b.Latest.Time.IsZero() || b.Error != "" {
		add(backedUp, b.Latest.Time, "Saved", fmt.Sprintf("Backup %s has %s (%s)", b.Latest.ID.Short(), printable.Bytes(b.Latest.Bytes), b.Latest.How()), b.Error)
	}
	if s := v.status.Standby; s != (volumedata.Standby{}) {
		reason := map[bool]string{false: "ManualFailover", true: "AutomaticFailover"}[s.Fenced]
		add(standbyReady, s.Time, reason, fmt.Sprintf("Node %s has the data of %s", s.Node, s.Time.UTC().Format(time.RFC3339)), s.Error)
	}
	if t := v.status.Transfer; t.ID != "" {
		add(transferring, time.Time{}, string(t.Phase), strings.TrimSpace(fmt.Sprintf("The %s is going on. %s", t, t.Error)), "")
	}
	return list
}

func (r *reconciler) reconcileConditions(ctx context.Context, v *volume) (time.Duration, error) {
	if v.claim == nil {
		return 0, nil
	}
	claim, wanted := v.claim.DeepCopy(), conditionsOf(v)
	for i := range wanted {
		wanted[i].LastTransitionTime = metav1.Now()
	}
	claim.Status.Conditions = append(slices.DeleteFunc(claim.Status.Conditions, func(old corev1.PersistentVolumeClaimCondition) bool {
		for i, c := range wanted {
			if c.Type == old.Type && c.Status == old.Status {
				wanted[i].LastTransitionTime = old.LastTransitionTime
			}
		}
		return old.Type == backedUp || old.Type == standbyReady || old.Type == transferring
	}), wanted...)
	if equality.Semantic.DeepEqual(claim.Status, v.claim.Status) {
		return 0, nil
	}
	_, err := r.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	return 0, err
}
