package quota

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Scope is a requirement that an object must meet for a quota to apply to it.
type Scope = corev1.ScopedResourceSelectorRequirement

// Scopes returns all scopes of a quota.
func Scopes(q *corev1.ResourceQuota) []Scope {
	var scopes []Scope
	for _, name := range q.Spec.Scopes {
		scopes = append(scopes, Scope{ScopeName: name, Operator: corev1.ScopeSelectorOpExists})
	}
	if q.Spec.ScopeSelector != nil {
		scopes = append(scopes, q.Spec.ScopeSelector.MatchExpressions...)
	}
	return scopes
}

// Meets reports whether the object is in the scope.
func (e *Evaluator) Meets(s Scope, obj runtime.Object) bool {
	return e.inScope != nil && e.inScope(s, obj)
}

// InScope reports whether the object is in all scopes of the quota.
func (e *Evaluator) InScope(q *corev1.ResourceQuota, obj runtime.Object) bool {
	return !slices.ContainsFunc(Scopes(q), func(s Scope) bool { return !e.Meets(s, obj) })
}

// selects reports whether a scope selects an object that refers to these classes. One class is
// enough. Empty names are ignored.
func selects(s Scope, classes ...string) bool {
	var listed, unlisted bool
	for _, class := range classes {
		switch {
		case class == "":
		case slices.Contains(s.Values, class):
			listed = true
		default:
			unlisted = true
		}
	}
	switch s.Operator {
	case corev1.ScopeSelectorOpIn:
		return listed
	case corev1.ScopeSelectorOpNotIn:
		return unlisted || !listed
	case corev1.ScopeSelectorOpExists:
		return listed || unlisted
	case corev1.ScopeSelectorOpDoesNotExist:
		return !listed && !unlisted
	}
	return false
}
