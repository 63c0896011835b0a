package pod

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

const (
	maxWriteDelay = time.Minute
	// firstStatusDelay is how long the first status of a new pod waits for its sandbox.
	firstStatusDelay = time.Second
	// replacedStatusDelay is how long the status waits when a container is stopped for a new image. Upstream's
	// kubelet only looks at containers once a second, and its conformance spec "should run through the lifecycle
	// of Pods and PodStatus" relies on a pod being Ready just after such a change.
	replacedStatusDelay = 500 * time.Millisecond
)

// statusObject returns the API object that holds the status: the pod, or the mirror pod of a static
// pod.
func (w *worker) statusObject() *corev1.Pod {
	if isStatic(w.pod) {
		return w.mirror
	}
	return w.pod
}

// mergedStatus returns the computed status, with the fields that other components own taken from
// base.
func (w *worker) mergedStatus(base *corev1.Pod) corev1.PodStatus {
	s := w.status
	s.ResourceClaimStatuses = base.Status.ResourceClaimStatuses
	s.ExtendedResourceClaimStatus = base.Status.ExtendedResourceClaimStatus
	s.NodeAllocatableResourceClaimStatuses = base.Status.NodeAllocatableResourceClaimStatuses
	s.NominatedNodeName = base.Status.NominatedNodeName
	s.Resize = base.Status.Resize
	return s
}

// statusDiffers reports whether the computed status differs from the one in the API.
func (w *worker) statusDiffers() bool {
	base := w.statusObject()
	if base == nil || w.removed || !w.hasStatus {
		return false
	}
	s := w.mergedStatus(base)
	return !equality.Semantic.DeepEqual(&s, &base.Status)
}

// writeStatus writes the status to the API if it has changed. Only one write runs at a time.
func (w *worker) writeStatus() {
	if w.writing || w.holdsFirstStatus() || !w.statusDiffers() {
		return
	}
	for _, due := range []time.Time{w.writeAfter, w.heldUntil} {
		if time.Until(due) > 0 {
			w.wake(due)
			return
		}
	}
	base := w.statusObject()
	status := w.mergedStatus(base)
	m := w.m
	w.writing = m.spawn(func() {
		updated, err := m.patchStatus(m.ctx, base, status)
		w.post(func(w *worker) { w.endStatusWrite(updated, err) })
	})
}

// holdsFirstStatus reports whether the pod is so new that its status would only say that it is being created. Usually the
// next one, with its addresses, follows within milliseconds, so this saves one of three writes.
func (w *worker) holdsFirstStatus() bool {
	due := w.seen.Add(firstStatusDelay)
	if w.op == nil || w.op.name != opSetup && w.op.name != opSandbox || w.pod.Status.StartTime != nil || time.Until(due) <= 0 {
		return false
	}
	w.wake(due)
	return true
}

func (w *worker) endStatusWrite(updated *corev1.Pod, err error) {
	w.writing = false
	w.serverFull = isServerFull(err)
	switch {
	case err == nil:
		w.writeDelay, w.writeAfter = 0, time.Time{}
		if isStatic(w.pod) {
			w.mirror = updated
		} else if updated.UID == w.uid && !older(updated, w.pod) {
			w.pod = updated
		}
	case apierrors.IsNotFound(err), apierrors.IsConflict(err):
		// The object was replaced or deleted, which the informer will report. If it reported the
		// deletion of a mirror pod before the worker knew of that mirror pod, a new one is needed.
		if isStatic(w.pod) {
			w.mirror = nil
		}
		w.writeAfter = time.Now().Add(time.Second)
	case w.m.ctx.Err() == nil:
		w.writeDelay = min(max(2*w.writeDelay, 200*time.Millisecond), maxWriteDelay)
		w.writeAfter = time.Now().Add(w.writeDelay)
		if w.writeDelay >= 10*time.Second {
			w.m.unwritten.Do(func() { w.log().Warn("cannot write pod status", "err", err) })
		}
	}
}

// ServerRecovered must be called when the API server is reachable again. Pending status updates and
// requests are then sent at once, and overdue tokens are renewed.
func (m *Manager) ServerRecovered() {
	overdue := m.cfg.Volumes.ServerRecovered()
	m.eachWorker(func(w *worker) {
		w.post(func(w *worker) {
			w.refresh = w.refresh || overdue[w.uid]
			w.writeDelay, w.writeAfter = 0, time.Time{}
			for _, op := range []string{opSetup, opClaims, opConfirmOrphan, opDelete} {
				if !w.finished && !w.retryAt[op].After(time.Now().Add(maxWriteDelay)) {
					delete(w.retryAt, op)
				}
			}
		})
	})
}

// patchStatus patches the object's status. It fails if the object was replaced by one with another
// UID.
func (m *Manager) patchStatus(ctx context.Context, base *corev1.Pod, status corev1.PodStatus) (*corev1.Pod, error) {
	patch, err := statusPatch(base, status)
	if err != nil {
		return nil, fmt.Errorf("create status patch: %w", err)
	}
	return m.cfg.Client.CoreV1().Pods(base.Namespace).Patch(ctx, base.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
}

func statusPatch(base *corev1.Pod, status corev1.PodStatus) ([]byte, error) {
	before, err := json.Marshal(corev1.Pod{Status: base.Status})
	if err != nil {
		return nil, err
	}
	after, err := json.Marshal(corev1.Pod{UID: base.UID, Status: status})
	if err != nil {
		return nil, err
	}
	return strategicpatch.CreateTwoWayMergePatch(before, after, corev1.Pod{})
}

// isServerFull reports whether the API server refused a write because its disk is full. It still accepts deletions.
func isServerFull(err error) bool {
	status := apierrors.APIStatus(nil)
	return errors.As(err, &status) && status.Status().Code == http.StatusInsufficientStorage
}
