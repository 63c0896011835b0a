// Package podresize implements the admission plugin PodResizeValidator. It rejects resizes of pods that
// their node could not accept even if it were empty.
package podresize

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/server/admission"
)

// Causes in the error, by which autoscalers tell that they have to replace the pod.
const (
	causeNodeCapacity        metav1.CauseType = "NodeCapacity"
	causeUnsupportedPlatform metav1.CauseType = "UnsupportedPlatform"
)

// Plugin is the admission plugin PodResizeValidator.
type Plugin struct {
	GetNode func(name string) (*corev1.Node, error)
}

// Name implements admission.Plugin.
func (Plugin) Name() string { return "PodResizeValidator" }

// Validate implements admission.Validator.
func (p Plugin) Validate(_ context.Context, a *admission.Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	old, ok2 := a.OldObject.(*corev1.Pod)
	if !ok || !ok2 || !a.Is("", "pods", "resize") || pod.Spec.NodeName == "" || pod.Generation == old.Generation {
		return nil
	}
	node, err := p.GetNode(pod.Spec.NodeName)
	if apierrors.IsNotFound(err) {
		return a.Forbidden(fmt.Errorf("node %q not found", pod.Spec.NodeName))
	}
	if err != nil {
		return a.Forbidden(fmt.Errorf("failed to get node %q: %w", pod.Spec.NodeName, err))
	}
	if os, ok := node.Labels[corev1.LabelOSStable]; ok && os != string(corev1.Linux) {
		return refuse(a, causeUnsupportedPlatform, fmt.Errorf("pod resize is only supported on linux nodes, node %q is %q", node.Name, os))
	}
	if lacks := exceeded(pod, node.Status.Allocatable); len(lacks) > 0 {
		return refuse(a, causeNodeCapacity, fmt.Errorf("node didn't have enough allocatable resources: %s", strings.Join(lacks, "; ")))
	}
	return nil
}

// exceeded describes the pod's requests that are more than allocatable.
func exceeded(pod *corev1.Pod, allocatable corev1.ResourceList) (out []string) {
	const format = "%s, requested: %d, allocatable: %d"
	requests := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})
	if want, have := requests.Cpu(), allocatable.Cpu(); want.Cmp(*have) > 0 {
		out = append(out, fmt.Sprintf(format, corev1.ResourceCPU, want.MilliValue(), have.MilliValue()))
	}
	if want, have := requests.Memory(), allocatable.Memory(); want.Cmp(*have) > 0 {
		out = append(out, fmt.Sprintf(format, corev1.ResourceMemory, want.Value(), have.Value()))
	}
	return out
}

func refuse(a *admission.Attributes, cause metav1.CauseType, err error) error {
	refusal := apierrors.NewForbidden(a.Resource.GroupResource(), a.Name, err)
	refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: cause}}
	return refusal
}
