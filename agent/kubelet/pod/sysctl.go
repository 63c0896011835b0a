package pod

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/node/util/sysctl"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/containeroptions"
)

// checkSysctls returns an error if the pod may not set one of its sysctls: because it is neither
// safe nor in allowed (names, or prefixes ending in *), or because its namespace is shared with the
// node.
func checkSysctls(pod *corev1.Pod, allowed []string) error {
	if pod.Spec.SecurityContext == nil {
		return nil
	}
	for _, s := range pod.Spec.SecurityContext.Sysctls {
		name := sysctl.NormalizeName(s.Name)
		if !containeroptions.IsSafeSysctl(name) && !matches(allowed, name) {
			return fmt.Errorf("%q not allowlisted", name)
		}
		ns, _, _ := sysctl.GetNamespace(name)
		if ns == sysctl.NetNamespace && pod.Spec.HostNetwork || ns == sysctl.IPCNamespace && pod.Spec.HostIPC ||
			ns == sysctl.UserNamespace && ptr.Deref(pod.Spec.HostUsers, true) {
			return fmt.Errorf("%q not allowed with host %s enabled", name, ns)
		}
	}
	return nil
}

func matches(patterns []string, name string) bool {
	for _, p := range patterns {
		if prefix, ok := strings.CutSuffix(p, "*"); ok && strings.HasPrefix(name, prefix) || p == name {
			return true
		}
	}
	return false
}
