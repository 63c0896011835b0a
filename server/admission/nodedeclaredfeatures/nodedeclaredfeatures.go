// Package nodedeclaredfeatures implements the admission plugin NodeDeclaredFeatureValidator. It rejects changes
// of a bound pod that need a feature which the pod's node does not declare (KEP-5328).
package nodedeclaredfeatures

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilversion "k8s.io/apimachinery/pkg/util/version"
	features "k8s.io/component-helpers/nodedeclaredfeatures"
	"k8s.io/component-helpers/nodedeclaredfeatures/types"

	"skiff/internal/version"
	"skiff/server/admission"
)

// Plugin is the admission plugin NodeDeclaredFeatureValidator.
type Plugin struct {
	GetNode func(name string) (*corev1.Node, error)
}

// Name implements admission.Plugin.
func (Plugin) Name() string { return "NodeDeclaredFeatureValidator" }

// Validate implements admission.Validator.
func (p Plugin) Validate(_ context.Context, a *admission.Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	old, ok2 := a.OldObject.(*corev1.Pod)
	if !ok || !ok2 || a.Operation != admission.Update || !a.Is("", "pods", "") && !a.Is("", "pods", "resize") ||
		pod.Spec.NodeName == "" || pod.Generation == old.Generation {
		return nil
	}
	if err := p.check(pod, old); err != nil {
		return a.Forbidden(err)
	}
	return nil
}

func (p Plugin) check(pod, old *corev1.Pod) error {
	needed, err := features.DefaultFramework.InferForPodUpdate(
		&types.PodInfo{Spec: &old.Spec, Status: &old.Status}, &types.PodInfo{Spec: &pod.Spec, Status: &pod.Status}, utilversion.MustParse(version.Kubernetes))
	if err != nil {
		return fmt.Errorf("failed to infer pod capability requirements: %w", err)
	}
	if needed.IsEmpty() {
		return nil
	}
	node, err := p.GetNode(pod.Spec.NodeName)
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("node %q not found", pod.Spec.NodeName)
	}
	if err != nil {
		return fmt.Errorf("failed to get node %q: %w", pod.Spec.NodeName, err)
	}
	result, err := features.DefaultFramework.MatchNode(needed, node)
	if err != nil {
		return fmt.Errorf("failed to match pod requirements against node %q: %w", node.Name, err)
	}
	if !result.IsMatch {
		return fmt.Errorf("pod update requires features %s which are not available on node %q", strings.Join(result.UnsatisfiedRequirements, ", "), node.Name)
	}
	return nil
}
