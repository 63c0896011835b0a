package container

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// devices returns the devices from plugins, and the block devices of the container's volumes.
func devices(r Request) ([]*runtimeapi.Device, error) {
	var out []*runtimeapi.Device
	for _, d := range r.Devices.GetDevices() {
		out = append(out, &runtimeapi.Device{HostPath: d.HostPath, ContainerPath: d.ContainerPath, Permissions: d.Permissions})
	}
	for _, d := range r.Container.VolumeDevices {
		volume, err := r.Volumes.Volume(r.Pod, d.Name)
		if err != nil || volume.Device == "" {
			return nil, fmt.Errorf("cannot find volume %q to pass into container %q", d.Name, r.Container.Name)
		}
		// These are the permissions in the devices cgroup: read, write and mknod.
		permissions := "mrw"
		if volume.ReadOnly {
			permissions = "r"
		}
		out = append(out, &runtimeapi.Device{HostPath: volume.Device, ContainerPath: d.DevicePath, Permissions: permissions})
	}
	return out, nil
}

// cdiDevices returns the names of devices that CDI files on the node describe. The runtime applies these files.
func cdiDevices(r Request) []*runtimeapi.CDIDevice {
	var out []*runtimeapi.CDIDevice
	for _, d := range r.Devices.GetCdiDevices() {
		out = append(out, &runtimeapi.CDIDevice{Name: d.Name})
	}
	for _, name := range r.ClaimedDevices {
		out = append(out, &runtimeapi.CDIDevice{Name: name})
	}
	return out
}

// IsClaimed reports whether the scheduler has created a ResourceClaim for an extended resource of the pod (KEP-5004).
// The node's capacity and its device plugins are not involved then.
func IsClaimed(pod *corev1.Pod, resource corev1.ResourceName) bool {
	s := pod.Status.ExtendedResourceClaimStatus
	return s != nil && slices.ContainsFunc(s.RequestMappings, func(r corev1.ContainerExtendedResourceRequest) bool { return r.ResourceName == string(resource) })
}
