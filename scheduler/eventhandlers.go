package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/tools/cache"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

// watch feeds the cache and the queue from the informers and waits until they have synced. stop
// removes the event handlers.
func (s *Scheduler) watch(ctx context.Context) (stop func(), err error) {
	nodes := s.informers.Nodes().Informer()
	pods := s.informers.Pods().Informer()
	nodeHandler, err := nodes.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { s.nodeAdded(o.(*corev1.Node)) },
		UpdateFunc: func(old, o any) { s.nodeChanged(old.(*corev1.Node), o.(*corev1.Node)) },
		DeleteFunc: func(o any) {
			if node, ok := informers.Deleted[*corev1.Node](o); ok {
				s.nodeGone(node)
			}
		},
	})
	if err != nil {
		return nil, fmt.Errorf("watch nodes: %w", err)
	}
	podHandler, err := pods.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { s.podSet(nil, o.(*corev1.Pod)) },
		UpdateFunc: func(old, o any) { s.podSet(old.(*corev1.Pod), o.(*corev1.Pod)) },
		DeleteFunc: func(o any) {
			if pod, ok := informers.Deleted[*corev1.Pod](o); ok {
				s.podGone(pod)
			}
		},
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("watch pods: %w", err), nodes.RemoveEventHandler(nodeHandler))
	}
	stop = func() {
		_ = nodes.RemoveEventHandler(nodeHandler)
		_ = pods.RemoveEventHandler(podHandler)
	}
	if !cache.WaitFor(ctx, "", append(s.framework.Caches(), nodeHandler.HasSyncedChecker(), podHandler.HasSyncedChecker())...) {
		stop()
		return nil, ctx.Err()
	}
	return stop, nil
}

func (s *Scheduler) nodeAdded(node *corev1.Node) {
	s.cache.SetNode(node)
	s.queue.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeAdded, New: node})
}

func (s *Scheduler) nodeChanged(old, node *corev1.Node) {
	s.cache.SetNode(node)
	if action := nodeAction(old, node); action != 0 {
		s.queue.MoveOnEvent(framework.ClusterEvent{Action: action, Old: old, New: node})
	}
}

func (s *Scheduler) nodeGone(node *corev1.Node) {
	s.cache.RemoveNode(node.Name)
	s.queue.MoveOnEvent(framework.ClusterEvent{Action: framework.NodeDeleted, Old: node})
}

func nodeAction(old, node *corev1.Node) (action framework.ActionType) {
	if !equality.Semantic.DeepEqual(old.Status.Allocatable, node.Status.Allocatable) {
		action |= framework.NodeAllocatableChanged
	}
	if !equality.Semantic.DeepEqual(old.Labels, node.Labels) {
		action |= framework.NodeLabelsChanged
	}
	if !equality.Semantic.DeepEqual(old.Spec.Taints, node.Spec.Taints) {
		action |= framework.NodeTaintsChanged
	}
	if old.Spec.Unschedulable && !node.Spec.Unschedulable {
		action |= framework.NodeUnschedulableChanged
	}
	return action
}

// podSet updates the cache or the queue with a pod. old is nil for a new pod.
func (s *Scheduler) podSet(old, pod *corev1.Pod) {
	if old != nil && old.UID != pod.UID {
		s.podGone(old)
	}
	switch {
	case ended(pod):
		s.podGone(pod)
	case pod.Spec.NodeName != "":
		s.forget(pod)
		s.podOnNode(old, pod)
	case pod.DeletionTimestamp != nil:
		s.forget(pod) // only a finalizer still keeps it
		s.waiting.cancel(pod.UID)
	case pod.Spec.SchedulerName == Name && !s.cache.HasPod(pod.UID):
		s.queue.Set(pod)
		if node := pod.Status.NominatedNodeName; node != "" { // nominated before a restart
			s.nominator.set(framework.NewPodInfo(pod), node)
		}
	}
}

// podOnNode updates the cache with an assigned pod and retries the pods that the change may help.
func (s *Scheduler) podOnNode(old, pod *corev1.Pod) {
	if old == nil || old.Spec.NodeName == "" {
		s.cache.SetPod(pod)
		s.queue.MoveOnEvent(framework.ClusterEvent{Action: framework.PodAssigned, New: pod})
		return
	}
	action := podAction(old, pod)
	if action == 0 && (old.DeletionTimestamp == nil) == (pod.DeletionTimestamp == nil) {
		return
	}
	s.cache.SetPod(pod)
	if action != 0 {
		s.queue.MoveOnEvent(framework.ClusterEvent{Action: action, Old: old, New: pod})
	}
}

func podAction(old, pod *corev1.Pod) (action framework.ActionType) {
	if requestsChanged(old, pod) {
		action |= framework.PodScaledDown
	}
	if !maps.Equal(old.Labels, pod.Labels) {
		action |= framework.PodLabelsChanged
	}
	return action
}

func requestsChanged(old, pod *corev1.Pod) bool {
	return old.Generation != pod.Generation || resizeProgressed(old, pod) &&
		!equality.Semantic.DeepEqual(framework.NewPodInfo(old).Requests, framework.NewPodInfo(pod).Requests)
}

// resizeProgressed reports whether the pod's status tells something new about its requests.
func resizeProgressed(old, pod *corev1.Pod) bool {
	same := func(a, b corev1.ResourceList) bool { return maps.EqualFunc(a, b, resource.Quantity.Equal) }
	sameActual := func(a, b *corev1.ResourceRequirements) bool {
		return a == b || a != nil && b != nil && same(a.Requests, b.Requests)
	}
	sameContainer := func(a, b corev1.ContainerStatus) bool {
		return same(a.AllocatedResources, b.AllocatedResources) && sameActual(a.Resources, b.Resources)
	}
	a, b := &old.Status, &pod.Status
	return !same(a.AllocatedResources, b.AllocatedResources) || !sameActual(a.Resources, b.Resources) ||
		!slices.EqualFunc(a.ContainerStatuses, b.ContainerStatuses, sameContainer) ||
		!slices.EqualFunc(a.InitContainerStatuses, b.InitContainerStatuses, sameContainer) ||
		resourcehelper.IsPodResizeInfeasible(old) != resourcehelper.IsPodResizeInfeasible(pod)
}

func (s *Scheduler) podGone(pod *corev1.Pod) {
	s.forget(pod)
	s.waiting.cancel(pod.UID)
	if !s.cache.HasPod(pod.UID) {
		return
	}
	s.cache.RemovePod(pod)
	s.queue.MoveOnEvent(framework.ClusterEvent{Action: framework.PodDeleted, Old: pod})
}

// forget removes a pod that no longer needs a node from the queue and the nominator.
func (s *Scheduler) forget(pod *corev1.Pod) {
	s.queue.Delete(pod.UID)
	s.nominator.forget(pod.UID)
}

func ended(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}
