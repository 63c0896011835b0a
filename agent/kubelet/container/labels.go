package container

import (
	"encoding/json"
	"hash/fnv"
	"maps"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// Labels on sandboxes and containers.
const (
	LabelPodName       = "io.kubernetes.pod.name"
	LabelPodNamespace  = "io.kubernetes.pod.namespace"
	LabelPodUID        = "io.kubernetes.pod.uid"
	LabelContainerName = "io.kubernetes.container.name"
)

// Annotations on containers.
const (
	AnnotationHash                = "io.kubernetes.container.hash"
	AnnotationRestartCount        = "io.kubernetes.container.restartCount"
	AnnotationMessagePath         = "io.kubernetes.container.terminationMessagePath"
	AnnotationMessagePolicy       = "io.kubernetes.container.terminationMessagePolicy"
	AnnotationPorts               = "io.kubernetes.container.ports"
	AnnotationResources           = "io.kubernetes.container.resources"
	AnnotationPodResources        = "io.kubernetes.pod.resources"
	AnnotationPreStop             = "io.kubernetes.container.preStopHandler"
	AnnotationGracePeriod         = "io.kubernetes.pod.terminationGracePeriod"
	AnnotationDeletionGracePeriod = "io.kubernetes.pod.deletionGracePeriod"
)

// podLabels returns a sandbox's labels: the pod's labels, name, namespace and UID.
func podLabels(pod *corev1.Pod) map[string]string {
	labels := make(map[string]string, len(pod.Labels)+3)
	maps.Copy(labels, pod.Labels)
	labels[LabelPodName] = pod.Name
	labels[LabelPodNamespace] = pod.Namespace
	labels[LabelPodUID] = string(pod.UID)
	return labels
}

func containerLabels(pod *corev1.Pod, name string) map[string]string {
	return map[string]string{
		LabelPodName:       pod.Name,
		LabelPodNamespace:  pod.Namespace,
		LabelPodUID:        string(pod.UID),
		LabelContainerName: name,
	}
}

// containerAnnotations returns annotations with the data that is needed about a container after a
// restart of the kubelet, or after the pod was deleted from the API.
//
// Device plugins can add annotations for the runtime, which do not replace these.
func containerAnnotations(r Request) map[string]string {
	pod, c := r.Pod, r.Container
	a := map[string]string{}
	maps.Copy(a, r.Devices.GetAnnotations())
	maps.Copy(a, map[string]string{
		AnnotationHash:          Hash(c),
		AnnotationRestartCount:  strconv.Itoa(r.Restarts),
		AnnotationMessagePath:   c.TerminationMessagePath,
		AnnotationMessagePolicy: string(c.TerminationMessagePolicy),
	})
	if pod.DeletionGracePeriodSeconds != nil {
		a[AnnotationDeletionGracePeriod] = strconv.FormatInt(*pod.DeletionGracePeriodSeconds, 10)
	}
	if pod.Spec.TerminationGracePeriodSeconds != nil {
		a[AnnotationGracePeriod] = strconv.FormatInt(*pod.Spec.TerminationGracePeriodSeconds, 10)
	}
	if c.Lifecycle != nil && c.Lifecycle.PreStop != nil {
		if data, err := json.Marshal(c.Lifecycle.PreStop); err == nil {
			a[AnnotationPreStop] = string(data)
		}
	}
	if data, err := json.Marshal(c.Resources); err == nil {
		a[AnnotationResources] = string(data)
	}
	if data, err := json.Marshal(pod.Spec.Resources); err == nil {
		a[AnnotationPodResources] = string(data)
	}
	if len(c.Ports) > 0 {
		if data, err := json.Marshal(c.Ports); err == nil {
			a[AnnotationPorts] = string(data)
		}
	}
	return a
}

// Hash returns a hash of a container's name and image. A changed hash means that the container must
// be recreated. Other fields cannot change in a running pod.
func Hash(c *corev1.Container) string {
	h := fnv.New32a()
	h.Write([]byte(c.Name))
	h.Write([]byte{0})
	h.Write([]byte(c.Image))
	return strconv.FormatUint(uint64(h.Sum32()), 16)
}
