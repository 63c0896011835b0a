package podresources

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podresourcesv1 "k8s.io/kubelet/pkg/apis/podresources/v1"
	"k8s.io/kubelet/pkg/apis/podresources/v1alpha1"
	"k8s.io/utils/ptr"
)

type oneDevice struct{}

func (oneDevice) Container(pod types.UID, name string) []*podresourcesv1.ContainerDevices {
	return []*podresourcesv1.ContainerDevices{{ResourceName: "example.com/stick", DeviceIds: []string{string(pod) + "-" + name}}}
}

func (oneDevice) Allocatable() []*podresourcesv1.ContainerDevices {
	return []*podresourcesv1.ContainerDevices{{ResourceName: "example.com/stick", DeviceIds: []string{"a"}}}
}

type oneClaim struct{}

func (oneClaim) Container(_ types.UID, name string) []*podresourcesv1.DynamicResource {
	return []*podresourcesv1.DynamicResource{{ClaimName: "for-" + name}}
}

func TestServer(t *testing.T) {
	pod := &corev1.Pod{Name: "camera", Namespace: "home", UID: "1", Spec: corev1.PodSpec{
		InitContainers: []corev1.Container{{Name: "ended"}, {Name: "side", RestartPolicy: ptr.To(corev1.ContainerRestartPolicyAlways)}},
		Containers:     []corev1.Container{{Name: "app"}},
	}}
	dir := filepath.Join(t.TempDir(), "pod-resources")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- Server{Pods: func() []*corev1.Pod { return []*corev1.Pod{pod} }, Devices: oneDevice{}, Claims: oneClaim{}}.Run(ctx, dir)
	}()
	conn, err := grpc.NewClient("unix:"+filepath.Join(dir, "kubelet.sock"), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Millisecond, Multiplier: 1, MaxDelay: time.Millisecond}}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := podresourcesv1.NewPodResourcesListerClient(conn)
	list, err := client.List(t.Context(), &podresourcesv1.ListPodResourcesRequest{})
	if err != nil || len(list.PodResources) != 1 || len(list.PodResources[0].Containers) != 2 || list.PodResources[0].Containers[0].Devices[0].DeviceIds[0] != "1-side" {
		t.Errorf("List: %v, %v", list, err)
	}
	one, err := client.Get(t.Context(), &podresourcesv1.GetPodResourcesRequest{PodName: "camera", PodNamespace: "home"})
	if err != nil || one.PodResources.Containers[1].Devices[0].DeviceIds[0] != "1-app" || one.PodResources.Containers[1].DynamicResources[0].ClaimName != "for-app" {
		t.Errorf("Get: %v, %v", one, err)
	}
	if _, err := client.Get(t.Context(), &podresourcesv1.GetPodResourcesRequest{PodName: "x", PodNamespace: "home"}); err == nil || !strings.Contains(err.Error(), "pod x in namespace home not found") {
		t.Errorf("Get of a missing pod: %v", err)
	}
	all, err := client.GetAllocatableResources(t.Context(), &podresourcesv1.AllocatableResourcesRequest{})
	if err != nil || len(all.Devices) != 1 {
		t.Errorf("GetAllocatableResources: %v, %v", all, err)
	}
	old, err := v1alpha1.NewPodResourcesListerClient(conn).List(t.Context(), &v1alpha1.ListPodResourcesRequest{})
	if err != nil || len(old.PodResources) != 1 || old.PodResources[0].Name != "camera" || old.PodResources[0].Containers[1].Devices[0].DeviceIds[0] != "1-app" {
		t.Errorf("List of v1alpha1: %v, %v", old, err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

type oneCPU struct{}

func (oneCPU) Container(_ types.UID, name string) ([]int64, []*podresourcesv1.ContainerMemory) {
	return []int64{1}, []*podresourcesv1.ContainerMemory{{MemoryType: name}}
}

func (oneCPU) Allocatable() ([]int64, []*podresourcesv1.ContainerMemory) {
	return []int64{1, 2}, []*podresourcesv1.ContainerMemory{{}}
}

func TestAssignments(t *testing.T) {
	s := Server{Devices: oneDevice{}, Assignments: oneCPU{}}
	c := s.resources(&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}}).Containers[0]
	if len(c.CpuIds) != 1 || len(c.Memory) != 1 || c.Memory[0].MemoryType != "app" {
		t.Errorf("the container has %v", c)
	}
	if all, err := s.GetAllocatableResources(t.Context(), nil); err != nil || len(all.CpuIds) != 2 || len(all.Memory) != 1 {
		t.Errorf("GetAllocatableResources: %v, %v", all, err)
	}
}
