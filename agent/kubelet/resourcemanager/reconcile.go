package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/chans"
)

const (
	// retryDelay is the delay after a container could not be moved. It is upstream's cpuManagerReconcilePeriod.
	retryDelay = 10 * time.Second
	// callTimeout keeps one container that hangs from stopping the others.
	callTimeout = 30 * time.Second
)

// Runtime is the part of the container runtime that moves containers.
type Runtime interface {
	ListContainers(context.Context, *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error)
	ContainerStatus(context.Context, *runtimeapi.ContainerStatusRequest) (*runtimeapi.ContainerStatusResponse, error)
	UpdateContainerResources(context.Context, *runtimeapi.UpdateContainerResourcesRequest) (*runtimeapi.UpdateContainerResourcesResponse, error)
}

// Resync makes Run compare the containers with their assignments. Call it when one has started, because the shared pool
// may have changed since its configuration was made.
func (m *Manager) Resync() {
	chans.Notify(m.changed)
}

// Run keeps the running containers on their CPUs and memory nodes until ctx is canceled.
func (m *Manager) Run(ctx context.Context) error {
	var applied map[string]container.Cpuset
	warn := rate.Sometimes{Interval: time.Minute}
	for {
		m.save()
		var err error
		var retry <-chan time.Time
		if applied, err = m.reconcile(ctx, applied); err != nil && ctx.Err() == nil {
			warn.Do(func() { m.cfg.Log.Warn("cannot move containers to their CPUs and memory, retrying", "err", err) })
			retry = time.After(retryDelay)
		}
		select {
		case <-m.changed:
		case <-retry:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// reconcile moves the containers that are not where they belong. It gets and returns the cpusets that are known to be in
// effect, by the IDs of containers.
func (m *Manager) reconcile(ctx context.Context, before map[string]container.Cpuset) (map[string]container.Cpuset, error) {
	if m.cpu == nil && m.memory == nil {
		return nil, nil
	}
	running := &runtimeapi.ContainerFilter{State: &runtimeapi.ContainerStateValue{State: runtimeapi.ContainerState_CONTAINER_RUNNING}}
	list, err := m.cfg.Runtime.ListContainers(ctx, &runtimeapi.ListContainersRequest{Filter: running})
	if err != nil {
		return before, fmt.Errorf("list containers: %w", err)
	}
	applied := map[string]container.Cpuset{}
	var errs []error
	for _, c := range list.Containers {
		pod := c.Labels[container.LabelPodUID]
		if pod == "" {
			continue // it is not the kubelet's
		}
		want := m.Cpuset(types.UID(pod), c.Metadata.GetName())
		if want != before[c.Id] {
			if err := m.move(ctx, c.Id, want); err != nil && status.Code(err) != codes.NotFound {
				errs = append(errs, fmt.Errorf("container %s of pod %s/%s: %w", c.Metadata.GetName(), c.Labels[container.LabelPodNamespace], c.Labels[container.LabelPodName], err))
				continue
			}
		}
		applied[c.Id] = want
	}
	return applied, errors.Join(errs...)
}

// move updates a container, unless it has the cpuset already. The update leaves out all other resources, so that it cannot
// undo a resize that happens at the same time.
func (m *Manager) move(ctx context.Context, id string, want container.Cpuset) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := m.cfg.Runtime.ContainerStatus(ctx, &runtimeapi.ContainerStatusRequest{ContainerId: id})
	if err != nil {
		return err
	}
	have, update := resp.GetStatus().GetResources().GetLinux(), &runtimeapi.LinuxContainerResources{CpusetCpus: want.CPUs, CpusetMems: want.Mems}
	if want.Exclusive && have.GetCpuQuota() > 0 {
		update.CpuQuota = -1 // it was started before the policy was turned on
	} else if (want.CPUs == "" || want.CPUs == have.GetCpusetCpus()) && (want.Mems == "" || want.Mems == have.GetCpusetMems()) {
		return nil
	}
	_, err = m.cfg.Runtime.UpdateContainerResources(ctx, &runtimeapi.UpdateContainerResourcesRequest{ContainerId: id, Linux: update})
	return err
}
