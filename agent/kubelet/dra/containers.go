package dra

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podresourcesv1 "k8s.io/kubelet/pkg/apis/podresources/v1"
)

const (
	// maxReported limits the devices in a container's status, and maxID their IDs, in bytes. Otherwise a plugin could make
	// the pod too large for the API.
	maxReported = 100
	maxID       = 600
)

// references returns a container's references to claims. m.mu must be held.
func (m *Manager) references(pod types.UID, container string) []reference {
	p := m.pods[pod]
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Containers[container]), func(r reference) bool { return !slices.Contains(p.Claims, r.Claim) })
}

// devices returns the claim's devices for a request, or all for "", with the names of their drivers.
func (c *claim) devices(request string) iter.Seq2[string, *device] {
	return func(yield func(string, *device) bool) {
		for _, driver := range slices.Sorted(maps.Keys(c.Drivers)) {
			list := c.Drivers[driver].Devices
			for i := range list {
				wanted := request == "" || len(list[i].Requests) == 0 || slices.Contains(list[i].Requests, request)
				if wanted && !yield(driver, &list[i]) {
					return
				}
			}
		}
	}
}

// CDIDevices returns the names of a container's devices in the Container Device Interface. Prepare must have succeeded.
func (m *Manager) CDIDevices(pod types.UID, container string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []string
	for _, r := range m.references(pod, container) {
		for _, d := range m.claims[r.Claim].devices(r.Request) {
			out = append(out, d.CDI...)
		}
	}
	return out
}

// Health returns the health of the devices of the claims in a container's spec.
func (m *Manager) Health(pod types.UID, container string) []corev1.ResourceStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []corev1.ResourceStatus
	room := maxReported
	for _, r := range m.references(pod, container) {
		if r.Name == "" {
			continue // upstream's kubelet does not report extended resources either
		}
		if list := m.healthOf(r); len(list) > 0 && room > 0 {
			list = list[:min(len(list), room)]
			room -= len(list)
			out = append(out, corev1.ResourceStatus{Name: corev1.ResourceName("claim:" + path.Join(r.Name, r.Request)), Resources: list})
		}
	}
	return out
}

// healthOf returns the health of the devices of a reference, the healthy ones last. m.mu must be held.
func (m *Manager) healthOf(r reference) []corev1.ResourceHealth {
	var out []corev1.ResourceHealth
	for driver, d := range m.claims[r.Claim].devices(r.Request) {
		id := driver + "/" + d.Pool + "/" + d.Name
		if len(d.CDI) > 0 {
			id = d.CDI[0]
		}
		h := m.health(driver, d)
		one := corev1.ResourceHealth{ResourceID: corev1.ResourceID(truncate(id, maxID)), Health: h.status}
		if h.message != "" {
			one.Message = &h.message
		}
		out = append(out, one)
	}
	slices.SortStableFunc(out, func(a, b corev1.ResourceHealth) int { return cmp.Compare(b.Health, a.Health) })
	// The API refuses an ID twice, and several devices can have the same CDI device.
	seen := map[corev1.ResourceID]bool{}
	return slices.DeleteFunc(out, func(h corev1.ResourceHealth) bool {
		again := seen[h.ResourceID]
		seen[h.ResourceID] = true
		return again
	})
}

// Container returns a container's claims for the pod resources API, each with all of its devices, like upstream.
func (m *Manager) Container(pod types.UID, container string) []*podresourcesv1.DynamicResource {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []*podresourcesv1.DynamicResource
	seen := map[types.UID]bool{}
	for _, r := range m.references(pod, container) {
		if seen[r.Claim] {
			continue
		}
		seen[r.Claim] = true
		c := m.claims[r.Claim]
		one := &podresourcesv1.DynamicResource{ClaimName: c.Name, ClaimNamespace: c.Namespace}
		for driver, d := range c.devices("") {
			resource := &podresourcesv1.ClaimResource{DriverName: driver, PoolName: d.Pool, DeviceName: d.Name, ShareId: d.ShareID}
			for _, name := range d.CDI {
				resource.CdiDevices = append(resource.CdiDevices, &podresourcesv1.CDIDevice{Name: name})
			}
			one.ClaimResources = append(one.ClaimResources, resource)
		}
		out = append(out, one)
	}
	return out
}
