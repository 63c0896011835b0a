package podoptions

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/containeroptions"
)

const (
	// AppLabel is the label of pods that a Dependency names.
	AppLabel = "app.kubernetes.io/name"
	// DependenciesMet is the condition that a pod gets, for good, when all that it depends on outside of itself is there. Its
	// node relies on it for what it cannot see: Jobs, and pods on other nodes.
	DependenciesMet corev1.PodConditionType = "skiff.io/DependenciesMet"
	// ReasonWaiting is why a container waits for them.
	ReasonWaiting = "WaitingForDependencies"
)

// HasCondition reports whether a condition of a pod is true.
func HasCondition(pod *corev1.Pod, kind corev1.PodConditionType) bool {
	return trueCondition(pod, kind) != nil
}

func trueCondition(pod *corev1.Pod, kind corev1.PodConditionType) *corev1.PodCondition {
	for i, c := range pod.Status.Conditions {
		if c.Type == kind && c.Status == corev1.ConditionTrue {
			return &pod.Status.Conditions[i]
		}
	}
	return nil
}

// IsMet reports whether the pods of an app meet a dependency: there are some that are meant to run, and all of them do.
func IsMet(d containeroptions.Dependency, pods []*corev1.Pod) (met bool) {
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		if met = meets(d, pod); !met {
			break
		}
	}
	return met
}

func meets(d containeroptions.Dependency, pod *corev1.Pod) bool {
	i := slices.IndexFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Name == cmp.Or(d.Container, d.App) })
	sandbox := trueCondition(pod, corev1.PodReadyToStartContainers)
	if i < 0 || sandbox == nil {
		return false
	}
	s := &pod.Status.ContainerStatuses[i]
	// What has ended before a reboot does not count.
	end := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
	hasEnded := end != nil && end.Reason != nodeutil.ReasonNodeShutdown && !end.StartedAt.Before(&sandbox.LastTransitionTime)
	switch d.Condition {
	case containeroptions.Healthy:
		return s.Ready
	case containeroptions.Completed:
		return hasEnded && end.ExitCode == 0
	}
	return hasEnded || s.State.Running != nil
}

// Describe returns a phrase that follows "waits until".
func Describe(d containeroptions.Dependency) string {
	if d.Job != "" {
		return "job " + d.Job + " is complete"
	}
	verb := " has "
	if d.Condition == containeroptions.Healthy {
		verb = " is "
	}
	return cmp.Or(d.Container, d.App) + verb + strings.ToLower(d.Condition)
}
