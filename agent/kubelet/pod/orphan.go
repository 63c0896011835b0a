package pod

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/datadir"
)

const (
	opConfirmOrphan = "owner"
	// orphanRetry is the delay before the API is asked again whether a pod exists.
	orphanRetry = 5 * time.Second
)

// SourcesReady must be called once Update has been called with every pod. From then on, all other
// pods found on the node are removed.
//
// Only a pod's worker removes anything of it: the pod may arrive at any time, and its containers may run although the
// runtime has not been listed yet.
func (m *Manager) SourcesReady() {
	for _, uid := range m.podsOnNode() {
		m.worker(uid).post(func(w *worker) { w.leftovers = true })
	}
	m.mu.Lock()
	m.sourcesReady = true
	m.mu.Unlock()
	m.Resync()
}

// podsOnNode returns the pods that have a directory, a cgroup, devices, CPUs or memory, some of them several times.
func (m *Manager) podsOnNode() []types.UID {
	pods, err := m.cfg.Volumes.Pods()
	if err != nil {
		m.cfg.Log.Error("cannot list pod directories", "err", err)
	}
	pods = slices.DeleteFunc(pods, func(uid types.UID) bool { return !datadir.IsPodDir(string(uid)) }) // the user's
	if m.cfg.Cgroups != nil {
		pods = slices.AppendSeq(pods, maps.Keys(m.cfg.Cgroups.Pods()))
	}
	return slices.Concat(pods, m.cfg.Devices.Pods(), m.cfg.Claims.Pods(), m.cfg.ResourceManager.Pods())
}

// syncOrphan removes containers and sandboxes whose pod no longer exists. It first confirms this
// with the API, because the pod may have been created while the runtime was listed, and a node that
// started from its offline store may not know all pods.
func (w *worker) syncOrphan() {
	w.m.mu.Lock()
	complete := w.m.sourcesReady
	w.m.mu.Unlock()
	if !complete || w.pending() {
		return
	}
	if len(w.runtime.sandboxes)+len(w.runtime.containers) == 0 {
		w.removeLeftovers()
		return
	}
	if !w.orphan && !w.runtime.isStatic() {
		w.confirmOrphan()
		return
	}
	w.pod = podFromRuntime(w.uid, w.runtime)
	w.removed = true
	w.log().Info("removing orphaned pod, it no longer exists in the API")
	w.termination = &termination{}
	w.syncTerminating()
}

// removeLeftovers removes what a crash has left of a pod that exists neither in the API nor in the runtime. It retries
// until nothing is left, because a file server may be down, or the driver of a volume may not run yet.
func (w *worker) removeLeftovers() {
	if !w.leftovers {
		w.finished = true
		return
	}
	if w.op != nil || !w.retryDue(opTeardown) {
		return
	}
	m, pod := w.m, podFromRuntime(w.uid, w.runtime)
	m.cfg.ResourceManager.Release(w.uid)
	m.cfg.Devices.Release(w.uid)
	m.DevicesChanged()
	w.begin(opTeardown, "", func(ctx context.Context) func(*worker) {
		err := m.tearDown(ctx, pod, runtimeState{}, false)
		return func(w *worker) {
			w.leftovers = err != nil
			w.retryTeardown(err)
		}
	})
}

// confirmOrphan checks in the API whether the pod exists.
func (w *worker) confirmOrphan() {
	if w.op != nil || !w.retryDue(opConfirmOrphan) {
		return
	}
	m, pod := w.m, podFromRuntime(w.uid, w.runtime)
	w.begin(opConfirmOrphan, "", func(ctx context.Context) func(*worker) {
		has, err := m.inAPI(ctx, pod)
		return func(w *worker) {
			w.orphan = err == nil && !has
			if !w.orphan {
				w.retryAfter(opConfirmOrphan, orphanRetry)
			}
		}
	})
}

// inAPI reports whether the pod exists in the API. It uses a list request, since a node is allowed
// to list its pods but not to get a pod that was deleted.
func (m *Manager) inAPI(ctx context.Context, pod *corev1.Pod) (bool, error) {
	selector := fields.Set{"spec.nodeName": m.cfg.Node.Name}
	if pod.Name != "" {
		selector[metav1.ObjectNameField] = pod.Name
	}
	list, err := m.cfg.Client.CoreV1().Pods(pod.Namespace).List(ctx, metav1.ListOptions{FieldSelector: selector.AsSelector().String()})
	if err != nil {
		return false, err
	}
	for i := range list.Items {
		if list.Items[i].UID == pod.UID {
			return true, nil
		}
	}
	return false, nil
}

// isStatic reports whether this is a static pod. Those do not exist in the API under their own UID.
func (r runtimeState) isStatic() bool {
	for _, s := range r.sandboxes {
		if source := s.Annotations[AnnotationSource]; source != "" && source != "api" {
			return true
		}
	}
	return false
}

// podFromRuntime restores from labels and annotations what is needed to stop an orphaned pod
// gracefully.
func podFromRuntime(uid types.UID, v runtimeState) *corev1.Pod {
	pod := &corev1.Pod{UID: uid}
	labels := map[string]string{}
	for _, s := range v.sandboxes {
		labels = s.Labels
	}
	for i := range v.containers {
		c := &v.containers[i]
		labels = c.Labels
		pod.Spec.Containers = append(pod.Spec.Containers, containerFromAnnotations(c))
		if pod.Spec.TerminationGracePeriodSeconds == nil {
			pod.Spec.TerminationGracePeriodSeconds = parseSeconds(c.Annotations[container.AnnotationGracePeriod])
		}
		if pod.DeletionGracePeriodSeconds == nil {
			pod.DeletionGracePeriodSeconds = parseSeconds(c.Annotations[container.AnnotationDeletionGracePeriod])
		}
	}
	pod.Name, pod.Namespace = labels[container.LabelPodName], labels[container.LabelPodNamespace]
	return pod
}

func parseSeconds(s string) *int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return nil
	}
	return &n
}

// containerFromAnnotations restores the part of a container's definition that is needed to stop it.
func containerFromAnnotations(c *instance) corev1.Container {
	out := corev1.Container{Name: c.Metadata.GetName()}
	if data := c.Annotations[container.AnnotationPreStop]; data != "" {
		var h corev1.LifecycleHandler
		if json.Unmarshal([]byte(data), &h) == nil {
			out.Lifecycle = &corev1.Lifecycle{PreStop: &h}
		}
	}
	if data := c.Annotations[container.AnnotationPorts]; data != "" {
		var ports []corev1.ContainerPort
		if json.Unmarshal([]byte(data), &ports) == nil {
			out.Ports = ports
		}
	}
	return out
}
