package pod

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
)

// portsReserved reports whether one of the pod's host ports would intercept traffic for the node
// itself. Pods on the host network are not checked, since they could not listen on a port in use.
func (m *Manager) portsReserved(pod *corev1.Pod) bool {
	return !pod.Spec.HostNetwork && slices.ContainsFunc(hostPorts(pod), func(want corev1.ContainerPort) bool {
		return slices.ContainsFunc(m.cfg.ReservedPorts, func(r corev1.ContainerPort) bool {
			return r.HostPort == want.HostPort && r.Protocol == want.Protocol
		})
	})
}

// portsTaken reports whether another pod uses one of the pod's host ports.
func portsTaken(pod *corev1.Pod, others []*corev1.Pod) bool {
	wanted := hostPorts(pod)
	if len(wanted) == 0 {
		return false
	}
	// The IP "*" stands for all ports with a number, and "" for those on all addresses.
	type key struct {
		protocol corev1.Protocol
		number   int32
		ip       string
	}
	keys := map[key]bool{}
	for _, p := range wanted {
		if anyIP(p.HostIP) {
			p.HostIP = ""
		}
		keys[key{p.Protocol, p.HostPort, p.HostIP}], keys[key{p.Protocol, p.HostPort, "*"}] = true, true
	}
	for _, other := range others {
		for _, p := range hostPorts(other) {
			if anyIP(p.HostIP) {
				p.HostIP = "*"
			}
			if keys[key{p.Protocol, p.HostPort, p.HostIP}] || keys[key{p.Protocol, p.HostPort, ""}] {
				return true
			}
		}
	}
	return false
}

func anyIP(ip string) bool { return ip == "" || ip == "0.0.0.0" || ip == "::" }

func hostPorts(pod *corev1.Pod) []corev1.ContainerPort {
	var out []corev1.ContainerPort
	add := func(c *corev1.Container) {
		for _, p := range c.Ports {
			if p.HostPort > 0 {
				out = append(out, p)
			}
		}
	}
	for i := range pod.Spec.InitContainers {
		if container.IsSidecar(&pod.Spec.InitContainers[i]) {
			add(&pod.Spec.InitContainers[i])
		}
	}
	for i := range pod.Spec.Containers {
		add(&pod.Spec.Containers[i])
	}
	return out
}
