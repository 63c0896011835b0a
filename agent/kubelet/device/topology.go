package device

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/topology"
)

// Hints returns on which of the NUMA nodes the container can get its devices, or the whole pod if c is nil. There is a list
// for each resource whose plugin reports any of these nodes.
func (m *Manager) Hints(pod *corev1.Pod, c *corev1.Container, nodes topology.Mask) ([][]topology.Hint, error) {
	if c == nil {
		c = &corev1.Container{}
		c.Resources.Limits = resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{ExcludeOverhead: true})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var out [][]topology.Hint
	for _, name := range slices.Sorted(maps.Keys(c.Resources.Limits)) {
		count := c.Resources.Limits[name]
		r := request{pod: pod, container: c, resource: string(name), count: int(count.Value())}
		if m.resources[r.resource] == nil || r.count == 0 || container.IsClaimed(pod, name) {
			continue
		}
		p, err := m.usablePlugin(r.resource)
		if err != nil {
			return nil, err
		}
		if supplies := m.supplies(r, p, nodes); len(supplies) > 0 {
			out = append(out, topology.Hints(supplies, r.count))
		}
	}
	return out, nil
}

// supplies counts a plugin's devices by their NUMA nodes. m.mu must be held.
func (m *Manager) supplies(r request, p *plugin, nodes topology.Mask) map[topology.Mask]topology.Supply {
	free := m.free(r, p)
	// An earlier attempt may have allocated some already.
	owned := map[string]bool{}
	for name, resources := range m.pods[r.pod.UID] {
		if a := resources[r.resource]; a != nil && (name == r.container.Name || r.container.Name == "") {
			for id := range a.Devices {
				owned[id] = true
			}
		}
	}
	if len(owned) == 0 {
		for _, id := range free.reusable {
			owned[id] = true
		}
	}
	supplies := map[topology.Mask]topology.Supply{}
	for id, d := range p.devices {
		attached := topology.MaskOf(d.numa...) & nodes
		if attached == 0 {
			continue
		}
		s := supplies[attached]
		s.Total++
		if owned[id] {
			s.Owned++
		} else if _, ok := slices.BinarySearch(free.available, id); ok {
			s.Free++
		}
		supplies[attached] = s
	}
	return supplies
}

// near narrows the choice to the devices on the request's NUMA nodes. If these are not enough, all of them must be used.
func (f freeDevices) near(r request, p *plugin) freeDevices {
	if r.nodes == 0 {
		return f
	}
	var near, far []string
	for _, id := range f.available {
		if topology.MaskOf(p.devices[id].numa...)&r.nodes != 0 {
			near = append(near, id)
		} else {
			far = append(far, id)
		}
	}
	if len(f.reusable)+len(near) >= r.count {
		return freeDevices{reusable: f.reusable, available: near}
	}
	return freeDevices{reusable: slices.Concat(f.reusable, near), available: far}
}
