package device

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/pluginwatcher"
	"skiff/agent/kubelet/topology"
)

const (
	// allocateTimeout limits the time in which a plugin prepares devices, which may include loading firmware.
	allocateTimeout = 2 * time.Minute
	// maxResponse limits what a plugin can specify for one container, in bytes, because it is recorded.
	maxResponse = 256 << 10
)

// podDevices are the allocations of a pod by container and resource.
type podDevices map[string]map[string]*allocation

// allocation are the devices of one resource that a container has.
type allocation struct {
	// Devices maps the IDs of the devices to their NUMA nodes.
	Devices map[string][]int64 `json:"devices"`
	// Response is the plugin's ContainerAllocateResponse, which says how to use the devices.
	Response []byte `json:"response,omitempty"`
	// PreStart is true if the plugin wants to be called before each start of the container.
	PreStart bool `json:"preStart,omitempty"`
	// pending is true while the plugin is asked. The devices are reserved then.
	pending bool
}

// Allocate allocates devices to the pod's containers, except for those that have them already. If it fails,
// earlier containers keep theirs until Release is called.
func (m *Manager) Allocate(ctx context.Context, pod *corev1.Pod) error {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if err := m.AllocateContainer(ctx, pod, &list[i], 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// AllocateContainer is Allocate for one container. It prefers devices on the given NUMA nodes.
func (m *Manager) AllocateContainer(ctx context.Context, pod *corev1.Pod, c *corev1.Container, nodes topology.Mask) error {
	for _, name := range slices.Sorted(maps.Keys(c.Resources.Limits)) {
		if container.IsClaimed(pod, name) {
			continue
		}
		count := c.Resources.Limits[name]
		if err := m.allocate(ctx, request{pod, c, string(name), int(count.Value()), nodes}); err != nil {
			return err
		}
	}
	return nil
}

// notListed is the error for a resource whose plugin has not listed its devices since it, or the kubelet, started.
type notListed string

func (r notListed) Error() string {
	return "the device plugin for " + string(r) + " has not listed its devices yet"
}

// Temporary reports that the allocation can succeed soon.
func (notListed) Temporary() bool { return true }

// request is a container's request for devices of one resource.
type request struct {
	pod       *corev1.Pod
	container *corev1.Container
	resource  string
	count     int
	// nodes are the NUMA nodes whose devices are preferred.
	nodes topology.Mask
}

func (m *Manager) allocate(ctx context.Context, r request) error {
	p, free, err := m.candidates(r)
	if err != nil || p == nil {
		return err
	}
	var preferred []string
	if p.options.GetGetPreferredAllocationAvailable() && r.count > len(free.reusable) && r.count < len(free.available)+len(free.reusable) {
		preferred = m.preferred(ctx, p, free, r.count)
	}
	a, err := m.reserve(r, p, preferred)
	if err != nil {
		return err
	}
	response, err := callAllocate(ctx, p, slices.Sorted(maps.Keys(a.Devices)))
	m.finish(r, a, response, err == nil)
	if err != nil {
		return err
	}
	if err := m.save(); err != nil {
		m.cfg.Log.Warn("cannot record a container's devices, it may get different ones after a restart", "pod", r.pod.Namespace+"/"+r.pod.Name, "err", err)
	}
	return nil
}

// finish ends a reservation: the container gets the devices, or they are free again.
func (m *Manager) finish(r request, a *allocation, response []byte, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !ok {
		delete(m.pods[r.pod.UID][r.container.Name], r.resource)
		return
	}
	a.Response, a.pending = response, false
}

// freeDevices are the sorted IDs of the devices that a container can get. The reusable ones belong to init
// containers of the same pod, which have ended when the container starts.
type freeDevices struct{ reusable, available []string }

// candidates returns the plugin to ask and the devices that the container can get. The plugin is nil if the
// container needs no more devices.
func (m *Manager) candidates(r request) (*plugin, freeDevices, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.resources[r.resource] == nil || r.count == 0 || m.pods[r.pod.UID][r.container.Name][r.resource] != nil {
		return nil, freeDevices{}, nil
	}
	p, err := m.usablePlugin(r.resource)
	if err != nil {
		return nil, freeDevices{}, err
	}
	free := m.free(r, p)
	if n := len(free.available) + len(free.reusable); n < r.count {
		return nil, free, fmt.Errorf("requested number of devices unavailable for %s. Requested: %d, Available: %d", r.resource, r.count, n)
	}
	return p, free, nil
}

// usablePlugin returns the plugin of a known resource if it has healthy devices. m.mu must be held.
func (m *Manager) usablePlugin(resource string) (*plugin, error) {
	known := m.resources[resource]
	p := known.plugin()
	if p == nil && (len(known.plugins) > 0 || known.stopped.IsZero() && time.Since(m.created) < stopGrace) {
		return nil, notListed(resource)
	}
	if p == nil {
		return nil, fmt.Errorf("no healthy devices present; cannot allocate unhealthy devices %s: its device plugin is not running", resource)
	}
	if p.healthy == 0 {
		return nil, fmt.Errorf("no healthy devices present; cannot allocate unhealthy devices %s", resource)
	}
	return p, nil
}

// free returns the healthy devices that the container can get. m.mu must be held.
func (m *Manager) free(r request, p *plugin) freeDevices {
	reusable, used := map[string]bool{}, map[string]bool{}
	for uid, containers := range m.pods {
		for name, resources := range containers {
			a := resources[r.resource]
			if a == nil {
				continue
			}
			for id := range a.Devices {
				if uid == r.pod.UID && endsBefore(r.pod, name, r.container) {
					reusable[id] = true
				} else {
					used[id] = true
				}
			}
		}
	}
	var free freeDevices
	for id, d := range p.devices {
		switch {
		case !d.healthy || used[id]:
		case reusable[id]:
			free.reusable = append(free.reusable, id)
		default:
			free.available = append(free.available, id)
		}
	}
	slices.Sort(free.reusable)
	slices.Sort(free.available)
	return free.near(r, p)
}

// endsBefore reports whether the named container has ended when the other one starts, which is so for init
// containers other than sidecars.
func endsBefore(pod *corev1.Pod, name string, other *corev1.Container) bool {
	for i := range pod.Spec.InitContainers {
		if c := &pod.Spec.InitContainers[i]; c.Name == name {
			return name != other.Name && !container.IsSidecar(c)
		}
	}
	return false
}

// preferred asks the plugin which devices to allocate. It is only a wish.
func (m *Manager) preferred(ctx context.Context, p *plugin, free freeDevices, count int) []string {
	ctx, cancel := context.WithTimeout(ctx, shortCall)
	defer cancel()
	resp, err := p.client.GetPreferredAllocation(ctx, &pluginapi.PreferredAllocationRequest{ContainerRequests: []*pluginapi.ContainerPreferredAllocationRequest{{
		AvailableDeviceIDs: slices.Concat(free.reusable, free.available), MustIncludeDeviceIDs: free.reusable, AllocationSize: int32(count),
	}}})
	if err != nil {
		m.warn(p.resource, "cannot get its preferred devices, using others: "+pluginwatcher.ShortError(err).Error())
		return nil
	}
	if len(resp.ContainerResponses) == 0 {
		return nil
	}
	return resp.ContainerResponses[0].DeviceIDs
}

// reserve chooses the container's devices: those of init containers, then the preferred ones, then any.
func (m *Manager) reserve(r request, p *plugin, preferred []string) (*allocation, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := m.free(r, p) // others may have taken some since
	wanted := slices.DeleteFunc(slices.Clone(preferred), func(id string) bool {
		_, ok := slices.BinarySearch(free.available, id)
		return !ok
	})
	a := &allocation{Devices: map[string][]int64{}, PreStart: p.options.GetPreStartRequired(), pending: true}
	for _, id := range slices.Concat(free.reusable, wanted, free.available) {
		if len(a.Devices) == r.count {
			break
		}
		a.Devices[id] = p.devices[id].numa
	}
	if len(a.Devices) < r.count {
		return nil, fmt.Errorf("requested number of devices unavailable for %s. Requested: %d, Available: %d", r.resource, r.count, len(a.Devices))
	}
	containers := m.pods[r.pod.UID]
	if containers == nil {
		containers = podDevices{}
		m.pods[r.pod.UID] = containers
	}
	if containers[r.container.Name] == nil {
		containers[r.container.Name] = map[string]*allocation{}
	}
	containers[r.container.Name][r.resource] = a
	return a, nil
}

// callAllocate makes the plugin prepare the devices, and returns its encoded response.
func callAllocate(ctx context.Context, p *plugin, ids []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, allocateTimeout)
	defer cancel()
	resp, err := p.client.Allocate(ctx, &pluginapi.AllocateRequest{ContainerRequests: []*pluginapi.ContainerAllocateRequest{{DevicesIds: ids}}})
	if err != nil {
		return nil, fmt.Errorf("device plugin for %s: %w", p.resource, pluginwatcher.ShortError(err))
	}
	if len(resp.ContainerResponses) == 0 {
		return nil, fmt.Errorf("device plugin for %s: no containers return in allocation response", p.resource)
	}
	data, err := proto.Marshal(resp.ContainerResponses[0])
	if err == nil && len(data) > maxResponse {
		err = fmt.Errorf("device plugin for %s: its allocation response has %d bytes, the limit is %d", p.resource, len(data), maxResponse)
	}
	return data, err
}

// Prepare returns what the container needs to use its devices, nil if it has none. If a plugin has asked for
// it, it prepares the devices for this start.
func (m *Manager) Prepare(ctx context.Context, pod types.UID, name string) (*pluginapi.ContainerAllocateResponse, error) {
	m.mu.Lock()
	allocations := maps.Clone(m.pods[pod][name])
	m.mu.Unlock()
	if len(allocations) == 0 {
		return nil, nil
	}
	out := &pluginapi.ContainerAllocateResponse{Envs: map[string]string{}, Annotations: map[string]string{}}
	for _, resource := range slices.Sorted(maps.Keys(allocations)) {
		a := allocations[resource]
		if a.PreStart {
			if err := m.preStart(ctx, resource, slices.Sorted(maps.Keys(a.Devices))); err != nil {
				return nil, err
			}
		}
		resp := &pluginapi.ContainerAllocateResponse{}
		if err := proto.Unmarshal(a.Response, resp); err != nil {
			return nil, fmt.Errorf("decode the allocation response of the device plugin for %s: %w", resource, err)
		}
		m.merge(out, resp)
	}
	return out, nil
}

func (m *Manager) preStart(ctx context.Context, resource string, ids []string) error {
	m.mu.Lock()
	var p *plugin
	if r := m.resources[resource]; r != nil {
		p = r.plugin()
	}
	m.mu.Unlock()
	if p == nil {
		return errors.New("the device plugin for " + resource + " is not running, and must prepare the devices")
	}
	ctx, cancel := context.WithTimeout(ctx, pluginapi.KubeletPreStartContainerRPCTimeoutInSecs*time.Second)
	defer cancel()
	if _, err := p.client.PreStartContainer(ctx, &pluginapi.PreStartContainerRequest{DevicesIds: ids}); err != nil {
		return fmt.Errorf("device plugin PreStartContainer rpc failed with err: %w", pluginwatcher.ShortError(err))
	}
	return nil
}

// merge adds what one plugin specifies to what others do, whose values win.
func (m *Manager) merge(out, resp *pluginapi.ContainerAllocateResponse) {
	for _, pair := range []struct{ to, from map[string]string }{{out.Envs, resp.Envs}, {out.Annotations, resp.Annotations}} {
		for k, v := range pair.from {
			if _, ok := pair.to[k]; !ok {
				pair.to[k] = v
			}
		}
	}
	for _, d := range resp.Devices {
		if !slices.ContainsFunc(out.Devices, func(o *pluginapi.DeviceSpec) bool { return o.ContainerPath == d.ContainerPath }) {
			out.Devices = append(out.Devices, d)
		}
	}
	for _, mount := range resp.Mounts {
		if !slices.ContainsFunc(out.Mounts, func(o *pluginapi.Mount) bool { return o.ContainerPath == mount.ContainerPath }) {
			mount.HostPath = m.cfg.Real(mount.HostPath)
			out.Mounts = append(out.Mounts, mount)
		}
	}
	for _, d := range resp.CdiDevices {
		if !slices.ContainsFunc(out.CdiDevices, func(o *pluginapi.CDIDevice) bool { return o.Name == d.Name }) {
			out.CdiDevices = append(out.CdiDevices, d)
		}
	}
}

// Release frees the pod's devices.
func (m *Manager) Release(pod types.UID) {
	m.mu.Lock()
	had := m.pods[pod] != nil
	delete(m.pods, pod)
	m.mu.Unlock()
	if !had {
		return
	}
	m.saveSoon("cannot record that a pod's devices are free")
}
