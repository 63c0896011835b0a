package namespace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
)

// findings is the result of deleting a namespace's content.
type findings struct {
	discovery, parsing error
	content            []error
	remaining          map[schema.GroupVersionResource]int
	finalizers         map[string]int
	// wait is the time until the remaining objects should be checked again, 0 if there are none.
	wait time.Duration
}

// report updates the conditions if they changed.
func (r *reconciler) report(ctx context.Context, ns *corev1.Namespace, f *findings) error {
	changed := false
	for _, c := range f.conditions() {
		changed = setCondition(&ns.Status, c, metav1.NewTime(r.clock.Now())) || changed
	}
	if !changed {
		return nil
	}
	_, err := r.client.CoreV1().Namespaces().UpdateStatus(ctx, ns, metav1.UpdateOptions{})
	return err
}

func (f *findings) conditions() []corev1.NamespaceCondition {
	out := []corev1.NamespaceCondition{
		noProblem(corev1.NamespaceDeletionDiscoveryFailure, "ResourcesDiscovered", "All resources successfully discovered"),
		noProblem(corev1.NamespaceDeletionGVParsingFailure, "ParsedGroupVersions", "All legacy kube types successfully parsed"),
		noProblem(corev1.NamespaceDeletionContentFailure, "ContentDeleted", "All content successfully deleted, may be waiting on finalization"),
		noProblem(corev1.NamespaceContentRemaining, "ContentRemoved", "All content successfully removed"),
		noProblem(corev1.NamespaceFinalizersRemaining, "ContentHasNoFinalizers", "All content-preserving finalizers finished"),
	}
	fail := func(i int, reason, message string) {
		out[i].Status, out[i].Reason, out[i].Message = corev1.ConditionTrue, reason, message
	}
	if f.discovery != nil {
		msg := f.discovery.Error()
		if groups, ok := errors.AsType[*discovery.ErrGroupDiscoveryFailed](f.discovery); ok {
			msg = fmt.Sprintf("Discovery failed for some groups, %d failing: %v", len(groups.Groups), f.discovery)
		}
		fail(0, "DiscoveryFailed", msg)
	}
	if f.parsing != nil {
		fail(1, "GroupVersionParsingFailed", f.parsing.Error())
	}
	if len(f.content) > 0 {
		var msgs []string
		for _, e := range f.content {
			msgs = append(msgs, e.Error())
		}
		slices.Sort(msgs)
		fail(2, "ContentDeletionFailed", fmt.Sprintf("Failed to delete all resource types, %d remaining: %v", len(msgs), strings.Join(msgs, ", ")))
	}
	if len(f.remaining) > 0 {
		var items []string
		for gvr, n := range f.remaining {
			items = append(items, fmt.Sprintf("%s.%s has %d resource instances", gvr.Resource, gvr.Group, n))
		}
		slices.Sort(items)
		fail(3, "SomeResourcesRemain", "Some resources are remaining: "+strings.Join(items, ", "))
	}
	if len(f.finalizers) > 0 {
		var items []string
		for name, n := range f.finalizers {
			items = append(items, fmt.Sprintf("%s in %d resource instances", name, n))
		}
		slices.Sort(items)
		fail(4, "SomeFinalizersRemain", "Some content in the namespace has finalizers remaining: "+strings.Join(items, ", "))
	}
	return out
}

func noProblem(t corev1.NamespaceConditionType, reason, message string) corev1.NamespaceCondition {
	return corev1.NamespaceCondition{Type: t, Status: corev1.ConditionFalse, Reason: reason, Message: message}
}

func setCondition(s *corev1.NamespaceStatus, c corev1.NamespaceCondition, now metav1.Time) bool {
	c.LastTransitionTime = now
	for i, old := range s.Conditions {
		if old.Type != c.Type {
			continue
		}
		if old.Status == c.Status && old.Reason == c.Reason && old.Message == c.Message {
			return false
		}
		if old.Status == c.Status {
			c.LastTransitionTime = old.LastTransitionTime
		}
		s.Conditions[i] = c
		return true
	}
	s.Conditions = append(s.Conditions, c)
	return true
}
