package pod

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/budget"
	"skiff/internal/chans"
)

// teardownRetry is the delay after a failed teardown. It doubles with each further failure.
const (
	teardownRetry    = 5 * time.Second
	maxTeardownRetry = 2 * time.Minute
)

// syncTerminating stops the pod and tears it down. If the pod has ended but is not deleted, its
// dead containers and their logs are kept.
func (w *worker) syncTerminating() {
	if w.op != nil {
		if w.op.name != opTeardown {
			w.op.cancel()
		}
		return
	}
	if alive := w.runtime.alive(); len(alive) > 0 {
		w.killAll(alive)
		return
	}
	if len(w.kills) > 0 {
		return
	}
	gone := w.isDeleted()
	if w.tornDown && (!gone || len(w.runtime.containers)+len(w.runtime.sandboxes) == 0) {
		if gone {
			w.deleteObject()
		}
		return
	}
	if !w.retryDue(opTeardown) {
		return
	}
	w.beginTeardown(gone)
}

// isDeleted reports whether the pod was deleted, so that its dead containers can be removed as
// well.
func (w *worker) isDeleted() bool { return w.removed || w.pod.DeletionTimestamp != nil }

// beginTeardown stops the sandboxes and removes the pod's volumes, cgroup and claims. If everything is set,
// it also removes the pod's containers, sandboxes and logs.
func (w *worker) beginTeardown(everything bool) {
	w.readTerminationMessages()
	pod, v, m := w.pod, w.runtime, w.m
	w.begin(opTeardown, "", func(ctx context.Context) func(*worker) {
		err := m.tearDown(ctx, pod, v, everything)
		return func(w *worker) {
			w.stale = true
			w.retryTeardown(err)
			if err != nil {
				w.reportTeardown(err)
				w.reportUnprepare(err)
				return
			}
			w.tornDown = true
			w.release()
		}
	})
}

// retryTeardown schedules the next attempt if a teardown has failed.
func (w *worker) retryTeardown(err error) {
	delays, key := w.m.teardownBackoff, string(w.uid)
	if err == nil {
		delays.Forget(key)
		return
	}
	w.log().Error("cannot tear down pod", "err", err)
	delays.Next(key, time.Time{}, time.Now())
	w.retryAfter(opTeardown, delays.Delay(key))
}

// volumesError is returned if the pod's volumes cannot be removed.
type volumesError struct{ error }

// sandboxError is returned if a sandbox cannot be stopped, usually because a CNI plugin fails.
type sandboxError struct{ error }

// reportTeardown tells the user why the pod does not end, because it may be up to them to start a driver or mend a plugin.
func (w *worker) reportTeardown(err error) {
	if sandbox := (sandboxError{}); errors.As(err, &sandbox) {
		w.event(corev1.EventTypeWarning, "FailedKillPod", "error killing pod: "+sandbox.Error())
	}
	if volumes := (volumesError{}); errors.As(err, &volumes) {
		w.event(corev1.EventTypeWarning, "FailedUnMount", volumes.Error())
	}
}

func (m *Manager) tearDown(ctx context.Context, pod *corev1.Pod, v runtimeState, everything bool) error {
	var errs []error
	for _, s := range v.sandboxes {
		if _, err := m.cfg.Runtime.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: s.Id}); err != nil {
			errs = append(errs, sandboxError{fmt.Errorf("stop sandbox %s: %w", s.Id, err)})
		}
	}
	stopped := len(errs) == 0
	if everything {
		for i := range v.containers {
			if _, err := m.cfg.Runtime.RemoveContainer(ctx, &runtimeapi.RemoveContainerRequest{ContainerId: v.containers[i].Id}); err != nil && !isNotFound(err) {
				errs = append(errs, fmt.Errorf("remove container %s: %w", v.containers[i].Id, err))
			}
		}
		for _, s := range v.sandboxes {
			if _, err := m.cfg.Runtime.RemovePodSandbox(ctx, &runtimeapi.RemovePodSandboxRequest{PodSandboxId: s.Id}); err != nil {
				errs = append(errs, fmt.Errorf("remove sandbox %s: %w", s.Id, err))
			}
		}
	}
	if everything {
		m.cfg.Node.Budget.Release(pod.UID, budget.Runtime)
	}
	errs = append(errs, m.removeFiles(ctx, pod.UID))
	if m.cfg.Cgroups != nil {
		errs = append(errs, m.removeCgroup(ctx, pod.UID))
		m.updateShares()
	}
	if stopped {
		errs = append(errs, m.unprepare(ctx, pod.UID))
	}
	if everything && errors.Join(errs...) == nil {
		errs = append(errs, os.RemoveAll(m.cfg.Node.PodLogDir(pod)))
		for i := range v.containers {
			errs = append(errs, m.cfg.Node.UnlinkLog(pod, v.containers[i].Metadata.GetName(), v.containers[i].Id))
		}
	}
	return errors.Join(errs...)
}

// removeFiles removes the pod's volumes and the rest of its directory.
func (m *Manager) removeFiles(ctx context.Context, uid types.UID) error {
	if err := m.cfg.Volumes.TearDown(ctx, uid); err != nil {
		return volumesError{err}
	}
	m.cfg.Node.Budget.Release(uid, budget.Kernel)
	if m.cfg.Node.Users == nil {
		return nil
	}
	return m.cfg.Node.Users.Release(uid)
}

// removeCgroup removes the pod's cgroup. It retries for about a second, until the last processes
// have exited.
func (m *Manager) removeCgroup(ctx context.Context, uid types.UID) error {
	began := time.Now()
	defer func() { m.durations.cgroups.Observe(time.Since(began), "destroy") }()
	var err error
	for delay := time.Millisecond; delay < time.Second; delay *= 2 {
		if err = m.cfg.Cgroups.RemovePod(uid); err == nil {
			return nil
		}
		if !chans.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
	return err
}

// deleteObject deletes the pod from the API, once it is torn down and its last status is written.
func (w *worker) deleteObject() {
	if w.removed || isStatic(w.pod) {
		w.forgetPod()
		if isStatic(w.pod) {
			w.forgetMirror()
		}
		return
	}
	w.updateStatus()
	if w.writing || w.statusDiffers() && !w.serverFull {
		return
	}
	if !w.retryDue(opDelete) {
		return
	}
	pod, m := w.pod, w.m
	w.begin(opTeardown, "", func(ctx context.Context) func(*worker) {
		zero := int64(0)
		err := m.cfg.Client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{
			GracePeriodSeconds: &zero, Preconditions: metav1.NewUIDPreconditions(string(pod.UID)),
		})
		return func(w *worker) {
			switch {
			case err == nil:
				// The object remains while it has finalizers. The informer reports its removal.
				w.retryAfter(opDelete, time.Hour)
			case apierrors.IsNotFound(err), apierrors.IsConflict(err):
				// The informer reports the deletion or the replacement. But the server that
				// answered may lag behind the one that the informer watches, so the object may
				// still have to be deleted.
				w.retryAfter(opDelete, teardownRetry)
			case m.ctx.Err() == nil:
				m.undeleted.Do(func() { w.log().Error("cannot delete pod from the API", "err", err) })
				w.retryAfter(opDelete, teardownRetry)
			}
		}
	})
}

// forgetPod discards all state about the pod.
func (w *worker) forgetPod() {
	m := w.m
	m.probes.RemovePod(w.uid)
	m.cfg.Objects.Untrack(w.uid)
	m.cfg.Images.Forget(w.pod)
	m.crashLoops.ForgetPrefix(string(w.uid) + "/")
	m.setupBackoff.ForgetPrefix(string(w.uid))
	w.release()
	m.teardownBackoff.Forget(string(w.uid))
	w.finished = true
}
