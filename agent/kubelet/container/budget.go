package container

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/budget"
)

const (
	// configCopies is how often the runtime has a container's configuration: for the current and the previous run,
	// and in the formats of CRI and OCI while it starts.
	configCopies = 4
	// wordOverhead is what a variable or argument takes besides its text.
	wordOverhead = 100
	// freeConfig is not charged, so that finished pods do not keep new ones from starting.
	freeConfig = 64 << 10
)

// charge charges a container's namespace for what can be much larger than the pod's spec, and for its mounts on the node.
func (n *Node) charge(r Request, env *environment, command, args []string) error {
	size := 0
	for name, value := range env.values {
		size += len(name) + len(value) + wordOverhead
	}
	for _, word := range slices.Concat(command, args) {
		size += len(word) + wordOverhead
	}
	if sc := r.Pod.Spec.SecurityContext; sc != nil {
		size += 16 * len(sc.SupplementalGroups)
	}
	subPaths := 0
	for _, m := range r.Container.VolumeMounts {
		if m.SubPath != "" || m.SubPathExpr != "" {
			subPaths++
		}
	}
	if err := n.Budget.Charge(r.Pod, budget.Runtime, r.Container.Name, int64(configCopies*(size-freeConfig))); err != nil {
		return err
	}
	return n.Budget.ChargeEntries(r.Pod, "subPaths of "+r.Container.Name, subPaths)
}

func (n *Node) chargeHostPorts(pod *corev1.Pod, mappings []*runtimeapi.PortMapping) error {
	ports := 0
	for _, m := range mappings {
		if m.HostPort != 0 {
			ports++
		}
	}
	return n.Budget.ChargeEntries(pod, "host ports", ports)
}
