package framework

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// Default requests for scoring, so that pods without requests are spread as well.
const (
	defaultMilliCPU int64 = 100
	defaultMemory   int64 = 200 << 20
)

// PodInfo is a pod with data for the plugins that is computed once.
type PodInfo struct {
	Pod *corev1.Pod
	// Requests contains the pod's resource requests, including its overhead.
	Requests Resource
	// NonZero contains the CPU and memory requests with defaults for containers that have none.
	NonZero Resource
	// Ports contains the host ports that the pod needs.
	Ports []HostPort
	// Affinity combines the node selector and the required node affinity.
	Affinity nodeaffinity.RequiredNodeAffinity
	// Terms contains the pod's affinity and anti-affinity terms. It is never nil.
	Terms *PodTerms
}

// QueuedPodInfo is a pod that is waiting to be scheduled.
type QueuedPodInfo struct {
	*PodInfo
	// Since is the time when the pod was added to the queue.
	Since time.Time
	// Attempts counts the failed scheduling cycles.
	Attempts int
	// RejectedBy contains the names of the plugins that rejected the last attempt.
	RejectedBy map[string]bool
}

// NewPodInfo returns the PodInfo of pod.
func NewPodInfo(pod *corev1.Pod) *PodInfo {
	// During a resize, a pod counts with the larger of what it asks for and what it has. Only its own status tells that
	// for pod-level resources.
	options := resourcehelper.PodResourcesOptions{UseStatusResources: statusHasResources(pod), InPlacePodLevelResourcesVerticalScalingEnabled: pod.Spec.Resources != nil}
	requests := resourcehelper.PodRequests(pod, options)
	options.NonMissingContainerRequests = corev1.ResourceList{
		corev1.ResourceCPU:    milliQuantity(defaultMilliCPU),
		corev1.ResourceMemory: byteQuantity(defaultMemory),
	}
	nonZero := resourcehelper.PodRequests(pod, options)
	return &PodInfo{
		Pod:      pod,
		Requests: NewResource(requests),
		NonZero:  NewResource(nonZero),
		Ports:    hostPorts(pod),
		Affinity: nodeaffinity.GetRequiredNodeAffinity(pod),
		Terms:    NewPodTerms(pod),
	}
}

// statusHasResources reports whether the pod's status can affect its requests. That of a new pod cannot,
// and taking it into account is three times the work.
func statusHasResources(pod *corev1.Pod) bool {
	s := &pod.Status
	return len(s.ContainerStatuses) > 0 || len(s.InitContainerStatuses) > 0 || s.Resources != nil || resourcehelper.IsPodResizeInfeasible(pod)
}

func hostPorts(pod *corev1.Pod) (ports []HostPort) {
	add := func(c *corev1.Container) {
		for _, p := range c.Ports {
			if p.HostPort <= 0 {
				continue
			}
			port := HostPort{IP: p.HostIP, Protocol: p.Protocol, Port: p.HostPort}
			port.IP = cmp.Or(port.IP, anyIP)
			port.Protocol = cmp.Or(port.Protocol, corev1.ProtocolTCP)
			ports = append(ports, port)
		}
	}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			add(c)
		}
	}
	for i := range pod.Spec.Containers {
		add(&pod.Spec.Containers[i])
	}
	return ports
}
