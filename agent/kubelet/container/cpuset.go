package container

import corev1 "k8s.io/api/core/v1"

// Cpuset says where a container runs.
type Cpuset struct {
	// CPUs and Mems are lists such as "0-3,8", of CPUs and of NUMA nodes. "" means all.
	CPUs, Mems string
	// Exclusive is true if no other pod runs on the CPUs.
	Exclusive bool
}

func (n *Node) cpuset(pod *corev1.Pod, c *corev1.Container) Cpuset {
	if n.Cpuset == nil {
		return Cpuset{}
	}
	return n.Cpuset(pod.UID, c.Name)
}
