package pod

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	corev1 "k8s.io/api/core/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
)

// resizeTimeout limits one attempt to update a pod's containers. It is upstream's runtimeRequestTimeout.
const resizeTimeout = 2 * time.Minute

// containerUpdate is a change of a running container's resources.
type containerUpdate struct {
	id        string
	container *corev1.Container
	from, to  compute
}

// actuation is one attempt to give a pod's cgroup and its running containers the allocated resources. It runs outside of the
// worker's goroutine.
type actuation struct {
	m       *Manager
	pod     *corev1.Pod
	updates []containerUpdate
	// record and unsure are kept up to date, also if the attempt fails.
	record *resizeRecord
	unsure bool
}

// run makes the changes in an order in which the containers never exceed their pod's limits: the pod's increases, the
// containers' decreases, the containers' increases, the pod's decreases.
func (a *actuation) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resizeTimeout)
	defer cancel()
	cgroups, qos := a.m.cfg.Cgroups, container.QOS(a.pod)
	if cgroups != nil {
		// This comes before the check, because containers start with the allocated resources even if it fails.
		if err := cgroups.GrowPod(a.pod, qos); err != nil {
			return err
		}
		a.m.updateShares()
		if err := a.checkMemory(cgroups, qos); err != nil {
			return err
		}
	}
	if err := a.updateContainers(ctx); err != nil {
		a.unsure = true
		return err
	}
	a.unsure = false
	if cgroups != nil {
		began := time.Now()
		if err := cgroups.ResizePod(a.pod, qos); err != nil {
			return err
		}
		a.m.durations.cgroups.Observe(time.Since(began), "update")
	}
	a.record.InProgress, a.record.Total = false, nil
	return a.m.saveResize(a.pod.UID, a.record)
}

func (a *actuation) updateContainers(ctx context.Context) error {
	for _, u := range a.updates {
		if step := u.from.decreased(u.to); step != u.from {
			if err := a.update(ctx, u, step); err != nil {
				return err
			}
		}
	}
	for _, u := range a.updates {
		if u.from == u.to || a.record.Actual[u.id] != u.to {
			if err := a.update(ctx, u, u.to); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *actuation) update(ctx context.Context, u containerUpdate, to compute) error {
	c := *u.container
	c.Resources = to.applyTo(c.Resources)
	r := a.m.cfg.Node.ResizedResources(a.pod, &c)
	if u.from.Memory.Limit == 0 {
		r.MemoryLimitInBytes = max(r.MemoryLimitInBytes, 0) // there is none to lift, and CRI-O refuses -1
	}
	_, err := a.m.cfg.Runtime.UpdateContainerResources(ctx, &runtimeapi.UpdateContainerResourcesRequest{ContainerId: u.id, Linux: r})
	if err != nil && !isNotFound(err) {
		return fmt.Errorf("cannot update the resources of container %q: %w", c.Name, err)
	}
	a.record.Actual[u.id] = to
	return nil
}

// checkMemory refuses limits below what is in use. With cgroup v2, the kernel would accept them and kill the processes.
func (a *actuation) checkMemory(cgroups *cgroup.Manager, qos corev1.PodQOSClass) error {
	read, path := cgroups.Reader(), cgroups.PodPath(a.pod.UID, qos)
	defer read.Close()
	var errs []error
	check := func(what string, limit int64, paths ...string) {
		for _, path := range paths {
			usage, err := read.Usage(path, nil)
			switch {
			case errors.Is(err, fs.ErrNotExist):
				continue
			case err != nil:
				errs = append(errs, err)
			case compareLimits(limit, int64(usage.Limits.Memory)) < 0 && usage.Memory.Needed() >= uint64(limit):
				errs = append(errs, fmt.Errorf("attempting to set %s memory limit (%d) below current usage (%d)", what, limit, usage.Memory.Needed()))
			}
			return
		}
	}
	check("pod", cgroup.PodResources(a.pod, qos).Memory, path)
	for _, u := range a.updates {
		check(fmt.Sprintf("container %q", u.container.Name), u.to.Memory.Limit, cgroup.ContainerPaths(path, u.id)...)
	}
	if len(errs) > 0 {
		return fmt.Errorf("cannot decrease memory limits: %w", utilerrors.NewAggregate(errs))
	}
	return nil
}
