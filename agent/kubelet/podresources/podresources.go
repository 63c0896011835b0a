// Package podresources tells monitoring agents on the node, such as exporters of GPU metrics, which devices, CPUs and memory each
// container has. It implements upstream's pod resources API (k8s.io/kubelet/pkg/apis/podresources) at the socket
// kubelet.sock in /var/lib/kubelet/pod-resources: v1, and v1alpha1, which NVIDIA's DCGM exporter uses.
//
//	s := podresources.Server{Pods: pods, Devices: devices}
//	err := s.Run(ctx, "/var/lib/kubelet/pod-resources")
package podresources

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podresourcesv1 "k8s.io/kubelet/pkg/apis/podresources/v1"
	"k8s.io/kubelet/pkg/apis/podresources/v1alpha1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/pluginwatcher"
)

// Devices knows the node's devices.
type Devices interface {
	// Container returns the devices of a container.
	Container(pod types.UID, name string) []*podresourcesv1.ContainerDevices
	// Allocatable returns all healthy devices, including those in use.
	Allocatable() []*podresourcesv1.ContainerDevices
}

// Assignments knows the CPUs and the memory that containers have for themselves.
type Assignments interface {
	Container(pod types.UID, name string) (cpus []int64, memory []*podresourcesv1.ContainerMemory)
	// Allocatable returns all that they can get, including what is in use.
	Allocatable() (cpus []int64, memory []*podresourcesv1.ContainerMemory)
}

// Claims knows the devices of ResourceClaims.
type Claims interface {
	// Container returns the claims of a container.
	Container(pod types.UID, name string) []*podresourcesv1.DynamicResource
}

// Server implements podresourcesv1.PodResourcesListerServer.
type Server struct {
	podresourcesv1.UnimplementedPodResourcesListerServer
	// Pods returns the node's pods that have not ended.
	Pods    func() []*corev1.Pod
	Devices Devices
	// Assignments is nil if the node has no policy for them.
	Assignments Assignments
	// Claims may be nil.
	Claims Claims
}

// Run serves the API at a socket in dir until ctx is canceled. Only root can open it.
func (s Server) Run(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create the directory of the pod resources API: %w", err)
	}
	return pluginwatcher.Serve(ctx, filepath.Join(dir, "kubelet.sock"), func(g *grpc.Server) {
		podresourcesv1.RegisterPodResourcesListerServer(g, s)
		v1alpha1.RegisterPodResourcesListerServer(g, alphaServer{s: s})
	})
}

// List implements podresourcesv1.PodResourcesListerServer.
func (s Server) List(context.Context, *podresourcesv1.ListPodResourcesRequest) (*podresourcesv1.ListPodResourcesResponse, error) {
	out := &podresourcesv1.ListPodResourcesResponse{}
	for _, pod := range s.Pods() {
		out.PodResources = append(out.PodResources, s.resources(pod))
	}
	return out, nil
}

// Get implements podresourcesv1.PodResourcesListerServer.
func (s Server) Get(_ context.Context, r *podresourcesv1.GetPodResourcesRequest) (*podresourcesv1.GetPodResourcesResponse, error) {
	for _, pod := range s.Pods() {
		if pod.Name == r.PodName && pod.Namespace == r.PodNamespace {
			return &podresourcesv1.GetPodResourcesResponse{PodResources: s.resources(pod)}, nil
		}
	}
	return nil, status.Errorf(codes.NotFound, "pod %s in namespace %s not found", r.PodName, r.PodNamespace)
}

// GetAllocatableResources implements podresourcesv1.PodResourcesListerServer.
func (s Server) GetAllocatableResources(context.Context, *podresourcesv1.AllocatableResourcesRequest) (*podresourcesv1.AllocatableResourcesResponse, error) {
	out := &podresourcesv1.AllocatableResourcesResponse{Devices: s.Devices.Allocatable()}
	if s.Assignments != nil {
		out.CpuIds, out.Memory = s.Assignments.Allocatable()
	}
	return out, nil
}

// resources returns the devices of the pod's containers, except for init containers that end.
func (s Server) resources(pod *corev1.Pod) *podresourcesv1.PodResources {
	out := &podresourcesv1.PodResources{Name: pod.Name, Namespace: pod.Namespace}
	add := func(c *corev1.Container) {
		one := &podresourcesv1.ContainerResources{Name: c.Name, Devices: s.Devices.Container(pod.UID, c.Name)}
		if s.Claims != nil {
			one.DynamicResources = s.Claims.Container(pod.UID, c.Name)
		}
		out.Containers = append(out.Containers, one)
	}
	for i := range pod.Spec.InitContainers {
		if c := &pod.Spec.InitContainers[i]; container.IsSidecar(c) {
			add(c)
		}
	}
	for i := range pod.Spec.Containers {
		add(&pod.Spec.Containers[i])
	}
	if s.Assignments != nil {
		for _, c := range out.Containers {
			c.CpuIds, c.Memory = s.Assignments.Container(pod.UID, c.Name)
		}
	}
	return out
}
