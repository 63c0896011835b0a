package kubelet

import (
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/stats"
	"skiff/agent/kubelet/topology"
)

// minPodPIDs is how many processes and threads a reservation must leave to the pods. A container needs ten to start.
const minPodPIDs = 100

// CheckReserved returns an error if the options reserve CPUs that this box does not have, or leave nothing of a resource
// to pods. dataDir is on the file system that counts as ephemeral storage.
func (o *Options) CheckReserved(dataDir string) error {
	if len(o.Reserved) == 0 {
		return nil
	}
	machine, err := readMachineInfo()
	if err != nil {
		return fmt.Errorf("inspect the machine: %w", err)
	}
	n := &nodeResources{machine: machine, reserved: o.Reserved, eviction: o.Eviction, dir: dataDir}
	if cpu := o.Policies.CPU; cpu.Static || !cpu.Reserved.IsEmpty() {
		all, err := topology.Read("/sys", n.capacity())
		if err != nil {
			return err
		}
		if !cpu.Reserved.IsSubsetOf(all.CPUSet()) {
			return fmt.Errorf("reserved-cpus: this box only has the CPUs %s", all.CPUSet())
		}
		n.machine.cpus = len(all.CPUs)
	}
	return n.checkReserved(stats.MaxThreads())
}

// checkReserved returns an error if nothing of a reserved resource is left. pids is the box's limit, 0 if it is unknown.
func (n *nodeResources) checkReserved(pids int64) error {
	capacity, left := n.capacity(), n.allocatable()
	if reserved := n.reserved[ResourcePIDs]; pids > 0 {
		capacity[ResourcePIDs] = *resource.NewQuantity(pids, resource.DecimalSI)
		if reserved.CmpInt64(pids-minPodPIDs) <= 0 {
			left[ResourcePIDs] = capacity[ResourcePIDs]
		}
	}
	for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage, ResourcePIDs} {
		reserved, rest := n.reserved[name], left[name]
		if total, known := capacity[name]; known && !reserved.IsZero() && rest.IsZero() {
			return fmt.Errorf("%s=%s is reserved, which leaves nothing of this box's %s to pods; lower kube-reserved, system-reserved or reserved-cpus", name, &reserved, &total)
		}
	}
	return nil
}

// reservation returns what pods cannot have of a box with that much memory in bytes. Unless the user has decided, it
// is at least what Skiff, its code and the kernel need, which grows with the number of pods that fit.
func (c *Config) reservation(total int64) corev1.ResourceList {
	reserved := corev1.ResourceList{}
	maps.Copy(reserved, c.Options.Reserved)
	if c.Options.SkiffMemoryReserved || len(c.Options.Policies.Memory.Reserved) > 0 {
		return reserved
	}
	base := int64(96 << 20)
	if c.ControlPlane {
		base = 140 << 20
	}
	least := min(base+total/32, total/4*3, 512<<20) &^ (1<<20 - 1)
	reserved[corev1.ResourceMemory] = *resource.NewQuantity(max(least, reserved.Memory().Value()), resource.BinarySI)
	return reserved
}
