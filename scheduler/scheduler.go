// Package scheduler assigns pods to nodes. It takes pending pods one by one from a queue, filters
// and ranks the nodes of an immutable snapshot with plugins, and binds the pod to the best node in
// the background. For a pod that fits on no node, it records the reason in a condition and an
// event, and retries after a change that may help.
package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/scheduler/cache"
	"skiff/scheduler/framework"
	"skiff/scheduler/plugins"
	"skiff/scheduler/queue"
)

// Name is the name of the default scheduler.
const Name = corev1.DefaultSchedulerName

// maxBinding is the maximum number of concurrent bindings. Those that wait for the store at the same
// time share a write to the disk.
const maxBinding = 64

// Recorder records events about pods.
type Recorder interface {
	// Eventf records an event of type Normal or Warning about regarding.
	Eventf(regarding runtime.Object, eventType, reason, action, format string, args ...any)
}

// Config configures a Scheduler. Client, Informers and Recorder are required.
type Config struct {
	Client    kubernetes.Interface
	Informers informers.Factory
	Recorder  Recorder
	// ReservedPorts contains host ports that node components use. Pods cannot use them.
	ReservedPorts []corev1.ContainerPort
}

// Scheduler schedules the pods of a cluster. Only one instance may run at a time.
type Scheduler struct {
	client    kubernetes.Interface
	informers informers.Factory
	recorder  Recorder
	framework *framework.Framework
	cache     *cache.Cache
	queue     *queue.Queue
	nominator nominator
	metrics   *metrics

	// nextStartNodeIndex is the index at which the next search for feasible nodes begins, so that
	// the search covers all nodes of a large cluster over time.
	nextStartNodeIndex int
	binding            sync.WaitGroup
	slots              chan struct{}
	waiting            waitingPods
	volumes            volumeHandlers
}

// New returns a Scheduler. Call Run to start it.
func New(cfg Config) (*Scheduler, error) {
	s := &Scheduler{
		client:    cfg.Client,
		informers: cfg.Informers,
		recorder:  cfg.Recorder,
		cache:     cache.New(),
		slots:     make(chan struct{}, maxBinding),
	}
	csi := framework.NewCSI(cfg.Informers, s.watchCSI)
	f, err := framework.New(plugins.Default(cfg.Client, cfg.Informers, csi, cfg.Recorder, cfg.ReservedPorts))
	if err != nil {
		return nil, err
	}
	s.framework, s.queue = f, queue.New(f)
	s.metrics = newMetrics(s.queue)
	return s, nil
}

// Run schedules pods until ctx is canceled, and returns after the last binding has completed. The
// caller must start the informers.
func (s *Scheduler) Run(ctx context.Context) error {
	stop, err := s.watch(ctx)
	if err != nil {
		return err
	}
	defer stop()
	defer s.volumes.stop()
	defer s.framework.Watch(s.queue.MoveOnEvent)()
	defer s.binding.Wait()
	for {
		pod, err := s.queue.Pop(ctx)
		if err != nil {
			return nil // ctx was canceled
		}
		s.scheduleOne(ctx, pod)
	}
}

// scheduleOne runs the scheduling cycle of one pod.
func (s *Scheduler) scheduleOne(ctx context.Context, pod *framework.QueuedPodInfo) {
	if pod.Pod.DeletionTimestamp != nil || s.cache.HasPod(pod.Pod.UID) {
		s.queue.Delete(pod.Pod.UID)
		return
	}
	if framework.HasClaims(pod.Pod) {
		s.watchVolumes()
	}
	begin, done := time.Now(), s.metrics.attempt()
	state := framework.NewCycleState()
	node, err := s.schedulePod(ctx, state, pod.PodInfo)
	s.metrics.chosen(begin)
	if err != nil {
		done(resultOf(err))
		s.handleSchedulingFailure(ctx, pod, err)
		return
	}
	wait, err := s.assumeAndReserve(ctx, state, pod.PodInfo, node)
	if err != nil {
		done(resultOf(err))
		s.handleSchedulingFailure(ctx, pod, err)
		return
	}
	s.slots <- struct{}{}
	s.binding.Go(func() {
		defer func() { <-s.slots }()
		if err := s.bind(ctx, state, pod.PodInfo, node, wait); err != nil {
			done(resultOf(err))
			s.handleSchedulingFailure(ctx, pod, err)
			return
		}
		done(resultScheduled)
		s.metrics.bound(pod)
	})
}

// assumeAndReserve assumes the pod on the node and runs the Reserve and Permit plugins.
func (s *Scheduler) assumeAndReserve(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, node string) (func(context.Context) *framework.Status, error) {
	s.cache.AssumePod(pod, node)
	s.nominator.forget(pod.Pod.UID)
	if status := s.framework.Reserve(ctx, state, pod, node); !status.IsSuccess() {
		s.cache.ForgetPod(pod.Pod)
		return nil, statusError(status)
	}
	wait, status := s.framework.Permit(ctx, state, pod, node)
	if !status.IsSuccess() {
		s.unreserve(ctx, state, pod, node)
		return nil, statusError(status)
	}
	return wait, nil
}

// bind waits for the Permit and PreBind plugins and binds the pod.
func (s *Scheduler) bind(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, node string, wait func(context.Context) *framework.Status) error {
	if wait != nil {
		if status := wait(ctx); !status.IsSuccess() {
			s.unreserve(ctx, state, pod, node)
			return statusError(status)
		}
	}
	wait, status := s.framework.PreBind(ctx, state, pod, node)
	if status.IsSuccess() && wait != nil {
		status = s.waitWithoutSlot(ctx, pod.Pod.UID, wait)
	}
	if status.IsSuccess() {
		status = s.framework.Bind(ctx, state, pod, node)
	}
	if !status.IsSuccess() {
		s.unreserve(ctx, state, pod, node)
		return statusError(status)
	}
	s.queue.Delete(pod.Pod.UID)
	s.recorder.Eventf(pod.Pod, corev1.EventTypeNormal, "Scheduled", "Binding",
		"Successfully assigned %s/%s to %s", pod.Pod.Namespace, pod.Pod.Name, node)
	return nil
}

// unreserve undoes assumeAndReserve and retries pods that may use the released resources.
func (s *Scheduler) unreserve(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, node string) {
	s.framework.Unreserve(ctx, state, pod, node)
	s.cache.ForgetPod(pod.Pod)
	s.queue.MoveOnEvent(framework.ClusterEvent{Action: framework.PodDeleted, Old: pod.Pod})
}

// statusError returns a *fitError for a rejection, so that the pod is retried after a relevant
// event, and a plain error otherwise.
func statusError(s *framework.Status) error {
	if s.IsRejected() {
		return &fitError{preFilter: s, rejectedBy: map[string]bool{s.Plugin: true}}
	}
	return fmt.Errorf("scheduler plugin %s: %w", s.Plugin, s.AsError())
}

// handleSchedulingFailure returns the pod to the queue and records the cause in an event and a
// condition.
func (s *Scheduler) handleSchedulingFailure(ctx context.Context, pod *framework.QueuedPodInfo, cause error) {
	if ctx.Err() != nil {
		return
	}
	if apierrors.IsNotFound(cause) || errors.Is(cause, errPodDeleted) {
		s.queue.Delete(pod.Pod.UID)
		return
	}
	reason, rejectedBy, nominated := corev1.PodReasonSchedulerError, map[string]bool(nil), pod.Pod.Status.NominatedNodeName
	if fit, ok := errors.AsType[*fitError](cause); ok {
		reason, rejectedBy, nominated = corev1.PodReasonUnschedulable, fit.rejectedBy, fit.nominated
		s.nominator.set(pod.PodInfo, nominated)
	} else {
		slog.Error("cannot schedule pod", "pod", pod.Pod.Namespace+"/"+pod.Pod.Name, "err", cause)
	}
	if !s.queue.AddUnschedulable(pod.Pod.UID, rejectedBy) {
		s.nominator.forget(pod.Pod.UID) // the pod no longer needs a node
		return
	}
	s.recorder.Eventf(pod.Pod, corev1.EventTypeWarning, "FailedScheduling", "Scheduling", "%s", cause)
	if err := s.setCondition(ctx, pod.Pod, reason, cause.Error(), nominated); err != nil {
		slog.Warn("cannot update the PodScheduled condition", "pod", pod.Pod.Namespace+"/"+pod.Pod.Name, "err", err)
	}
}
