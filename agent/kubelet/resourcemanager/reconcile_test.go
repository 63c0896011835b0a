package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/topology/topologytest"
)

// fakeRuntime has one container named 0 in each pod. Its ID is the pod's UID.
type fakeRuntime struct {
	mu         sync.Mutex
	containers map[string]*runtimeapi.LinuxContainerResources
	broken     string
	updates    []string
}

func (r *fakeRuntime) ListContainers(context.Context, *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := &runtimeapi.ListContainersResponse{Containers: []*runtimeapi.Container{{Id: "not of a pod"}}}
	for _, id := range slices.Sorted(maps.Keys(r.containers)) {
		out.Containers = append(out.Containers, &runtimeapi.Container{Id: id, Labels: map[string]string{container.LabelPodUID: id}, Metadata: &runtimeapi.ContainerMetadata{Name: "0"}})
	}
	return out, nil
}

func (r *fakeRuntime) ContainerStatus(_ context.Context, q *runtimeapi.ContainerStatusRequest) (*runtimeapi.ContainerStatusResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &runtimeapi.ContainerStatusResponse{Status: &runtimeapi.ContainerStatus{Resources: &runtimeapi.ContainerResources{Linux: r.containers[q.ContainerId]}}}, nil
}

func (r *fakeRuntime) UpdateContainerResources(_ context.Context, q *runtimeapi.UpdateContainerResourcesRequest) (*runtimeapi.UpdateContainerResourcesResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.ContainerId == r.broken {
		return nil, errors.New("broken")
	}
	r.containers[q.ContainerId] = q.Linux
	r.updates = append(r.updates, fmt.Sprintf("%s=%s@%s/%d", q.ContainerId, q.Linux.CpusetCpus, q.Linux.CpusetMems, q.Linux.CpuQuota))
	return &runtimeapi.UpdateContainerResourcesResponse{}, nil
}

// then waits until the manager is idle, makes a change, and returns the updates since the last call.
func (r *fakeRuntime) then(change func()) []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	updates := r.updates
	r.updates = nil
	return updates
}

func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRuntime{containers: map[string]*runtimeapi.LinuxContainerResources{"a": {CpuQuota: 200000}, "x": {CpusetCpus: "0-7"}}}
		cfg := config(t, topologytest.Machine(t, laptop), allPolicies)
		cfg.Runtime = r
		m := start(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { m.Run(ctx) })
		expect(t, "at the start", r.then(func() { r.containers["a"].CpuQuota = 200000 }), "[a=0-7@/0]")

		admit(m, newPod("a 2/1Gi"), fakeDevices{})
		expect(t, "a running pod gets CPUs", r.then(func() { r.containers["y"] = &runtimeapi.LinuxContainerResources{CpusetCpus: "0-7"} }), "[a=1,5@0/-1 x=0,2-4,6-7@/0]")

		m.Resync()
		expect(t, "a container starts with the old pool", r.then(func() { delete(r.containers, "a"); r.broken = "x" }), "[y=0,2-4,6-7@/0]")

		m.Release("a")
		expect(t, "the pod has ended", r.then(func() { r.broken = "" }), "[y=0-7@/0]")
		expect(t, "the record", start(t, cfg).Pods(), "[]")
		time.Sleep(retryDelay)
		expect(t, "the retry", r.then(func() {}), "[x=0-7@/0]")
	})
}
