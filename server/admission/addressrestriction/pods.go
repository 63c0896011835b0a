package addressrestriction

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	psapi "k8s.io/pod-security-admission/api"

	"skiff/internal/grant"
)

// checkPodStatus leaves a pod's addresses to its node. Endpoints, DNS, network policies and the API's proxy believe them.
func checkPodStatus(old, pod *corev1.Pod) error {
	before, s := &old.Status, &pod.Status
	if before.PodIP != s.PodIP || before.HostIP != s.HostIP || !slices.Equal(before.PodIPs, s.PodIPs) || !slices.Equal(before.HostIPs, s.HostIPs) {
		return errors.New("changing the addresses of a pod needs permission to update pods/status in all namespaces")
	}
	if len(s.PodIPs) > 0 && grant.HoldsAddresses(old) != grant.HoldsAddresses(pod) {
		return errors.New("the phase says whether a pod still has its addresses, so this change needs permission to update pods/status in all namespaces")
	}
	return nil
}

// checkNamespace keeps tenants from granting themselves host ports, and the host's network. A role for everything in a
// namespace includes the Namespace itself.
func checkNamespace(old, ns *corev1.Namespace) error {
	for label, strictest := range map[string]string{psapi.EnforceLevelLabel: string(psapi.LevelRestricted), psapi.EnforceVersionLabel: psapi.VersionLatest} {
		if value := ns.Labels[label]; value != old.Labels[label] && value != strictest {
			return fmt.Errorf("changing the label %s needs permission from a ClusterRoleBinding, unless it is to %s", label, strictest)
		}
	}
	return nil
}
