package pod

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// matchingRule returns the first of a container's restart rules that matches an exit code, nil if
// there is none (KEP-5307).
func matchingRule(c *corev1.Container, code int32) *corev1.ContainerRestartRule {
	for i := range c.RestartPolicyRules {
		rule := &c.RestartPolicyRules[i]
		if rule.ExitCodes == nil {
			continue
		}
		in := slices.Contains(rule.ExitCodes.Values, code)
		if in == (rule.ExitCodes.Operator == corev1.ContainerRestartRuleOnExitCodesOpIn) {
			return rule
		}
	}
	return nil
}

// shouldRestart reports whether a container that exited with code should be restarted. The
// container's rules take precedence over its restart policy, and that over the pod's.
func shouldRestart(pod *corev1.Pod, c *corev1.Container, code int32) bool {
	if matchingRule(c, code) != nil {
		return true // every action includes a restart
	}
	policy := pod.Spec.RestartPolicy
	if c.RestartPolicy != nil {
		policy = corev1.RestartPolicy(*c.RestartPolicy)
	}
	switch policy {
	case corev1.RestartPolicyNever:
		return false
	case corev1.RestartPolicyOnFailure:
		return code != 0
	}
	return true
}

// willRestart is like shouldRestart for a terminated state. It also returns true for containers
// that were stopped because all are restarted, or for a shutdown.
func willRestart(pod *corev1.Pod, c *corev1.Container, t *corev1.ContainerStateTerminated) bool {
	return t.Reason == reasonRestartAll || t.Reason == reasonShutdown || shouldRestart(pod, c, t.ExitCode)
}
