package classifier

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/networkpolicy"
)

// selects reports whether a selector selects a pod.
func (c *Classifier) selects(s *networkpolicy.PodSelector, pod *networkpolicy.Pod) bool {
	return c.selectsNamespace(s, pod.Namespace) && matches(&s.Pods, pod.Labels)
}

func (c *Classifier) selectsNamespace(s *networkpolicy.PodSelector, name string) bool {
	if s.Namespace != "" {
		return s.Namespace == name
	}
	return matches(&s.Namespaces, c.namespaces[name])
}

// matches evaluates a selector as it is. A labels.Selector would double the memory of policies.
func matches(s *metav1.LabelSelector, labels map[string]string) bool {
	for key, want := range s.MatchLabels {
		if value, ok := labels[key]; !ok || value != want {
			return false
		}
	}
	for _, e := range s.MatchExpressions {
		value, exists := labels[e.Key]
		in := exists && slices.Contains(e.Values, value)
		switch {
		case e.Operator == metav1.LabelSelectorOpIn && in, e.Operator == metav1.LabelSelectorOpNotIn && !in:
		case e.Operator == metav1.LabelSelectorOpExists && exists, e.Operator == metav1.LabelSelectorOpDoesNotExist && !exists:
		default:
			return false
		}
	}
	return true
}

// costOf returns the cost of one call of matches.
func costOf(s *metav1.LabelSelector) int {
	cost := max(1, len(s.MatchLabels)+len(s.MatchExpressions))
	for _, e := range s.MatchExpressions {
		cost += len(e.Values) / 8
	}
	return cost
}
