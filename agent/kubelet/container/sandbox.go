package container

import (
	"errors"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/node/util/sysctl"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/podoptions"
)

// SandboxConfig returns the configuration of a pod's sandbox. features are those of the pod's
// runtime handler.
func (n *Node) SandboxConfig(pod *corev1.Pod, attempt uint32, features Features) (*runtimeapi.PodSandboxConfig, error) {
	if _, policy := groups(pod); policy == runtimeapi.SupplementalGroupsPolicy_Strict && features.MergesGroups {
		return nil, errors.New("the node's container runtime does not support supplementalGroupsPolicy: Strict")
	}
	dns, err := n.dns(pod)
	if err != nil {
		return nil, err
	}
	users, err := n.userNamespace(pod, features)
	if err != nil {
		return nil, err
	}
	cfg := &runtimeapi.PodSandboxConfig{
		Metadata:     &runtimeapi.PodSandboxMetadata{Name: pod.Name, Namespace: pod.Namespace, Uid: string(pod.UID), Attempt: attempt},
		LogDirectory: n.PodLogDir(pod),
		DnsConfig:    dns,
		Labels:       podLabels(pod),
		Annotations:  maps.Clone(pod.Annotations),
		PortMappings: portMappings(pod),
		Linux:        n.sandboxLinux(pod),
	}
	if err := n.chargeHostPorts(pod, cfg.PortMappings); err != nil {
		return nil, err
	}
	cfg.Linux.SecurityContext.NamespaceOptions.UsernsOptions = users
	if !HostNetwork(pod) {
		host, domain, err := n.Hostname(pod)
		if err != nil {
			return nil, err
		}
		cfg.Hostname = host
		if ptr.Deref(pod.Spec.SetHostnameAsFQDN, false) && domain != "" {
			if cfg.Hostname, err = fullHostname(host, domain); err != nil {
				return nil, err
			}
		}
	}
	return cfg, nil
}

func (n *Node) sandboxLinux(pod *corev1.Pod) *runtimeapi.LinuxPodSandboxConfig {
	ns := namespaces(pod)
	l := &runtimeapi.LinuxPodSandboxConfig{
		Sysctls: map[string]string{},
		SecurityContext: &runtimeapi.LinuxSandboxSecurityContext{
			NamespaceOptions: ns,
			Privileged:       anyPrivileged(pod),
			Seccomp:          sandboxSeccomp(ns),
		},
	}
	if n.Cgroups != nil {
		l.CgroupParent = n.Cgroups.PodPath(pod.UID, QOS(pod))
	}
	if sc := pod.Spec.SecurityContext; sc != nil {
		for _, s := range sc.Sysctls {
			l.Sysctls[sysctl.NormalizeName(s.Name)] = s.Value
		}
		l.SecurityContext.RunAsUser = int64Value(sc.RunAsUser)
		l.SecurityContext.RunAsGroup = int64Value(sc.RunAsGroup)
		l.SecurityContext.SelinuxOptions = selinux(sc.SELinuxOptions)
	}
	for _, o := range podoptions.All(pod) {
		maps.Copy(l.Sysctls, o.Sysctls)
	}
	l.SecurityContext.SupplementalGroups, l.SecurityContext.SupplementalGroupsPolicy = groups(pod)
	return l
}

// sandboxSeccomp returns the seccomp profile of the sandbox's pause process. This process only
// sleeps. It needs a filter only in a shared process namespace, where containers can see it and
// might take it over. Otherwise the filter is omitted, because compiling it takes an eighth of the
// CPU time of a pod's start.
func sandboxSeccomp(ns *runtimeapi.NamespaceOption) *runtimeapi.SecurityProfile {
	profile := runtimeapi.SecurityProfile_RuntimeDefault
	if ns.Pid == runtimeapi.NamespaceMode_CONTAINER {
		profile = runtimeapi.SecurityProfile_Unconfined
	}
	return &runtimeapi.SecurityProfile{ProfileType: profile}
}

func anyPrivileged(pod *corev1.Pod) bool {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if sc := list[i].SecurityContext; sc != nil && ptr.Deref(sc.Privileged, false) {
				return true
			}
		}
	}
	return false
}

// portMappings returns the ports of all containers. The network plugin only uses those with a host
// port.
func portMappings(pod *corev1.Pod) []*runtimeapi.PortMapping {
	if HostNetwork(pod) {
		return nil
	}
	var out []*runtimeapi.PortMapping
	add := func(containers []corev1.Container, sidecarsOnly bool) {
		for i := range containers {
			if sidecarsOnly && !IsSidecar(&containers[i]) {
				continue
			}
			for _, p := range containers[i].Ports {
				out = append(out, &runtimeapi.PortMapping{Protocol: protocol(p.Protocol), ContainerPort: p.ContainerPort, HostPort: p.HostPort, HostIp: p.HostIP})
			}
		}
	}
	add(pod.Spec.InitContainers, true)
	add(pod.Spec.Containers, false)
	return out
}

func protocol(p corev1.Protocol) runtimeapi.Protocol {
	switch p {
	case corev1.ProtocolUDP:
		return runtimeapi.Protocol_UDP
	case corev1.ProtocolSCTP:
		return runtimeapi.Protocol_SCTP
	}
	return runtimeapi.Protocol_TCP
}
