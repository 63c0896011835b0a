package podspec

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// Options relax the validation rules for updates of stored objects that already violate them.
// The zero value has the rules for new templates.
type Options struct {
	// Pod is set for pods as opposed to templates. Pods have their defaults applied, so some
	// fields are required that templates can omit.
	Pod bool
	// AllowInvalidPodDeletionCost allows a deletion cost that is not a number.
	AllowInvalidPodDeletionCost bool
	// AllowIndivisibleHugePages allows amounts that are not a multiple of the page size.
	AllowIndivisibleHugePages bool
	// AllowInvalidLabelValueInSelector allows invalid label values in pod affinity.
	AllowInvalidLabelValueInSelector bool
	// AllowInvalidLabelValueInNodeAffinity allows invalid label values in required node
	// affinity.
	AllowInvalidLabelValueInNodeAffinity bool
	// AllowInvalidTopologySpreadSelector allows invalid selectors in topology spread
	// constraints.
	AllowInvalidTopologySpreadSelector bool
	// AllowInvalidMatchLabelKeys allows invalid matchLabelKeys in topology spread constraints.
	AllowInvalidMatchLabelKeys bool
	// AllowHostSysctls allows sysctls of namespaces that the pod shares with its node.
	AllowHostSysctls bool
	// AllowNonLocalTokenPath allows ".." in paths of projected tokens.
	AllowNonLocalTokenPath bool
	// AllowUserNamespacesWithVolumeDevices allows user namespaces together with volume devices.
	AllowUserNamespacesWithVolumeDevices bool
	// AllowUserNamespacesWithHostNetwork allows user namespaces together with the host network.
	AllowUserNamespacesWithHostNetwork bool
	// AllowInitResizeRestart allows init containers that restart on a resize.
	AllowInitResizeRestart bool
	// AllowEmptyImageVolumeReference allows image volumes without a reference.
	AllowEmptyImageVolumeReference bool
	// AllowTolerationComparison allows the toleration operators Lt and Gt.
	AllowTolerationComparison bool
	// AllowManyHostPorts allows more than maxHostPorts, and AllowManySchedulingTerms more than
	// maxSchedulingTerms.
	AllowManyHostPorts, AllowManySchedulingTerms bool
	// AllowLargePod allows longer lists than validateSize does.
	AllowLargePod bool
	// AllowSysAdminWithoutEscalation allows CAP_SYS_ADMIN if privilege escalation is disabled.
	AllowSysAdminWithoutEscalation bool
}

// OptionsForTemplate returns the options for a template. old is the stored one, nil on create.
func OptionsForTemplate(_, old *corev1.PodTemplateSpec) Options {
	if old == nil {
		return Options{}
	}
	return OptionsFor(&old.Spec, &old.ObjectMeta)
}

// OptionsForPod returns the options for a pod. old is the stored one, nil on create.
func OptionsForPod(old *corev1.Pod) Options {
	var opts Options
	if old != nil {
		opts = OptionsFor(&old.Spec, &old.ObjectMeta)
	}
	opts.Pod = true
	return opts
}

// OptionsFor returns the options for updating an object with the given stored spec and metadata.
func OptionsFor(old *corev1.PodSpec, meta *metav1.ObjectMeta) Options {
	opts := Options{
		AllowInvalidLabelValueInSelector:     brokenAffinitySelectors(old),
		AllowInvalidLabelValueInNodeAffinity: brokenNodeAffinity(old),
		AllowUserNamespacesWithHostNetwork:   old.HostNetwork && old.HostUsers != nil && !*old.HostUsers,
		AllowLargePod:                        len(validateSize(old, nil)) > 0,
		AllowManyHostPorts:                   len(validateHostPortCount(old, nil)) > 0,
		AllowManySchedulingTerms:             len(validateSchedulingTerms(old, nil)) > 0,
	}
	if value, ok := meta.Annotations[deletionCostKey]; ok {
		_, err := deletionCost(value)
		opts.AllowInvalidPodDeletionCost = err != nil
	}
	for i := range old.TopologySpreadConstraints {
		c := &old.TopologySpreadConstraints[i]
		if len(strictSelector(c.LabelSelector, nil)) > 0 {
			opts.AllowInvalidTopologySpreadSelector = true
		}
		if len(matchLabelKeys(nil, c.MatchLabelKeys, nil, c.LabelSelector)) > 0 {
			opts.AllowInvalidMatchLabelKeys = true
		}
	}
	if old.SecurityContext != nil {
		for _, s := range old.SecurityContext.Sysctls {
			opts.AllowHostSysctls = opts.AllowHostSysctls || len(validateHostSysctl(s.Name, old, nil)) > 0
		}
	}
	for i := range old.Tolerations {
		op := old.Tolerations[i].Operator
		opts.AllowTolerationComparison = opts.AllowTolerationComparison || op == corev1.TolerationOpLt || op == corev1.TolerationOpGt
	}
	opts.keepContainers(old)
	opts.keepVolumes(old)
	return opts
}

func (opts *Options) keepContainers(old *corev1.PodSpec) {
	opts.AllowIndivisibleHugePages = indivisible(old.Overhead)
	for c := range Containers(old) {
		if indivisible(c.Resources.Limits) || indivisible(c.Resources.Requests) {
			opts.AllowIndivisibleHugePages = true
		}
		if old.HostUsers != nil && !*old.HostUsers && len(c.VolumeDevices) > 0 {
			opts.AllowUserNamespacesWithVolumeDevices = true
		}
		if keepsSysAdmin(c.SecurityContext) {
			opts.AllowSysAdminWithoutEscalation = true
		}
	}
	for i := range old.InitContainers {
		c := &old.InitContainers[i]
		for _, p := range c.ResizePolicy {
			if !IsSidecar(c) && p.RestartPolicy == corev1.RestartContainer {
				opts.AllowInitResizeRestart = true
			}
		}
	}
}

func indivisible(list corev1.ResourceList) bool {
	for name, quantity := range list {
		if IsHugePage(name) && !divisibleHugePages(name, quantity) {
			return true
		}
	}
	return false
}

func (opts *Options) keepVolumes(old *corev1.PodSpec) {
	for i := range old.Volumes {
		v := &old.Volumes[i]
		if v.Image != nil && v.Image.Reference == "" {
			opts.AllowEmptyImageVolumeReference = true
		}
		if v.Projected == nil {
			continue
		}
		for j := range v.Projected.Sources {
			token := v.Projected.Sources[j].ServiceAccountToken
			if token != nil && len(projectedPath(token.Path, nil)) > 0 {
				opts.AllowNonLocalTokenPath = true
			}
		}
	}
}

func brokenAffinitySelectors(spec *corev1.PodSpec) bool {
	if spec.Affinity == nil {
		return false
	}
	for term := range affinityTerms(spec.Affinity) {
		if len(affinitySelectors(term, nil, false)) > 0 {
			return true
		}
	}
	return false
}

// affinityTerms yields all pod affinity and anti-affinity terms.
func affinityTerms(a *corev1.Affinity) func(func(*corev1.PodAffinityTerm) bool) {
	return func(yield func(*corev1.PodAffinityTerm) bool) {
		each := func(required []corev1.PodAffinityTerm, preferred []corev1.WeightedPodAffinityTerm) bool {
			for i := range preferred {
				if !yield(&preferred[i].PodAffinityTerm) {
					return false
				}
			}
			for i := range required {
				if !yield(&required[i]) {
					return false
				}
			}
			return true
		}
		if p := a.PodAffinity; p != nil && !each(p.RequiredDuringSchedulingIgnoredDuringExecution, p.PreferredDuringSchedulingIgnoredDuringExecution) {
			return
		}
		if p := a.PodAntiAffinity; p != nil {
			each(p.RequiredDuringSchedulingIgnoredDuringExecution, p.PreferredDuringSchedulingIgnoredDuringExecution)
		}
	}
}

func brokenNodeAffinity(spec *corev1.PodSpec) bool {
	if spec.Affinity == nil || spec.Affinity.NodeAffinity == nil {
		return false
	}
	return NodeSelectorHasInvalidValues(spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
}

// NodeSelectorHasInvalidValues reports whether a node selector contains invalid label values,
// which no node can match. s may be nil.
func NodeSelectorHasInvalidValues(s *corev1.NodeSelector) bool {
	if s == nil {
		return false
	}
	for i := range s.NodeSelectorTerms {
		for _, e := range s.NodeSelectorTerms[i].MatchExpressions {
			for _, value := range e.Values {
				if len(validation.IsValidLabelValue(value)) > 0 {
					return true
				}
			}
		}
	}
	return false
}
