package podspec

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxSchedulingTerms limits what the scheduler compares with every node and every pod of the
// cluster. It schedules one pod after the other, so a pod with very many terms would delay all
// others.
const maxSchedulingTerms = 1000

// valuesPerTerm is how many values of a requirement take as long to compare as a term.
const valuesPerTerm = 10

// validateSchedulingTerms limits the number of terms, constraints and requirements in the affinity
// and the topology spread constraints.
func validateSchedulingTerms(spec *corev1.PodSpec, fld *field.Path) field.ErrorList {
	terms := 0
	if a := spec.Affinity; a != nil {
		terms += nodeTerms(a.NodeAffinity)
		for t := range affinityTerms(a) {
			terms += 1 + requirements(t.LabelSelector) + requirements(t.NamespaceSelector) + len(t.Namespaces)/valuesPerTerm
		}
	}
	if terms > maxSchedulingTerms {
		return field.ErrorList{field.TooMany(fld.Child("affinity"), terms, maxSchedulingTerms)}
	}
	for i := range spec.TopologySpreadConstraints {
		terms += 1 + requirements(spec.TopologySpreadConstraints[i].LabelSelector)
	}
	if terms > maxSchedulingTerms {
		return field.ErrorList{field.TooMany(fld.Child("topologySpreadConstraints"), terms, maxSchedulingTerms)}
	}
	return nil
}

func nodeTerms(a *corev1.NodeAffinity) (n int) {
	if a == nil {
		return 0
	}
	count := func(t *corev1.NodeSelectorTerm) {
		n += 1 + len(t.MatchExpressions) + len(t.MatchFields)
		for i := range t.MatchExpressions {
			n += len(t.MatchExpressions[i].Values) / valuesPerTerm
		}
	}
	if required := a.RequiredDuringSchedulingIgnoredDuringExecution; required != nil {
		for i := range required.NodeSelectorTerms {
			count(&required.NodeSelectorTerms[i])
		}
	}
	for i := range a.PreferredDuringSchedulingIgnoredDuringExecution {
		count(&a.PreferredDuringSchedulingIgnoredDuringExecution[i].Preference)
	}
	return n
}

func requirements(s *metav1.LabelSelector) int {
	if s == nil {
		return 0
	}
	n := len(s.MatchLabels) + len(s.MatchExpressions)
	for i := range s.MatchExpressions {
		n += len(s.MatchExpressions[i].Values) / valuesPerTerm
	}
	return n
}
