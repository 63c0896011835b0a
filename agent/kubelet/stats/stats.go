// Package stats reads the resource usage of the node, its pods and containers. It reads the files of
// the kernel when a client asks, and once a minute for the history:
//
//	Summary    the kubelet's stats/summary API
//	Usage      the resource metrics API, for kubectl top and autoscalers
//	Resource   /metrics/resource
//	Cadvisor   /metrics/cadvisor
//	History    the last hours, for the dashboard
package stats

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	statsapi "k8s.io/kubelet/pkg/apis/stats/v1alpha1"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/internal/files/diskusage"
)

// Runtime provides what only the container runtime knows.
type Runtime interface {
	ListContainerStats(context.Context, *runtimeapi.ListContainerStatsRequest) (*runtimeapi.ListContainerStatsResponse, error)
}

// Images provides the statistics of the image file system.
type Images interface {
	ImageFsInfo(context.Context, *runtimeapi.ImageFsInfoRequest) (*runtimeapi.ImageFsInfoResponse, error)
}

// Pod is a pod with a running sandbox.
type Pod struct {
	// Object has the current status.
	Object *corev1.Pod
	// Sandbox is the sandbox's ID.
	Sandbox        string
	SandboxCreated time.Time
	// Containers are the running containers.
	Containers []Container
}

// Container is a running container.
type Container struct{ Name, ID, Image string }

// Collector collects statistics. It is safe for concurrent use.
type Collector struct {
	NodeName string
	// Dir is a directory on the file system that is reported as the node's.
	Dir     string
	Runtime Runtime
	Images  Images
	// Cgroups are the cgroups of the pods, nil if the box has none.
	Cgroups *cgroup.Manager
	// SandboxImage is the name of the image that sandboxes use, if it is known.
	SandboxImage string
	// Machine identifies the machine in metrics.
	Machine Machine
	// Pods returns the node's pods.
	Pods func() []Pod
	// Volumes returns the statistics of the pods' volumes, by pod. It may be nil.
	Volumes func(context.Context) map[types.UID][]statsapi.VolumeStats
	// Files returns the disk usage of a pod without the layers of its containers: the logs by container, and everything.
	// It may be nil.
	Files func(context.Context, Pod) (logs map[string]diskusage.Usage, all diskusage.Usage, err error)

	mu       sync.Mutex
	rates    rates
	settings settings
	history  history
}

// errNoCgroups is returned if the usage of pods is unknown.
var errNoCgroups = errors.New("no cgroup file system is mounted, so the usage of pods is unknown")

// measured is a cgroup and what it uses.
type measured struct {
	usage *cgroup.Usage
	setting
}

// podUsage is what a pod uses. Its cgroup has those of its sandbox and containers in it.
type podUsage struct {
	Pod
	measured
	// sandbox is only known if all was read, and if it has a cgroup.
	sandbox    *containerUsage
	containers []containerUsage
}

// containerUsage is what a container or a sandbox uses.
type containerUsage struct {
	Container
	measured
}

// read reads the usage of all pods, sorted like Pods. It leaves out what has ended meanwhile. Without all,
// only the basic usage is read.
func (c *Collector) read(all bool) ([]podUsage, error) {
	if c.Cgroups == nil {
		return nil, errNoCgroups
	}
	r := c.Cgroups.Reader()
	defer r.Close()
	return c.readPods(r, all)
}

func (c *Collector) readPods(r *cgroup.Reader, all bool) ([]podUsage, error) {
	var out []podUsage
	for _, p := range c.Pods() {
		one, err := c.readPod(r, p, all)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		out = append(out, *one)
	}
	return out, nil
}

func (c *Collector) readPod(r *cgroup.Reader, p Pod, all bool) (*podUsage, error) {
	version := p.Object.ResourceVersion
	path := c.Cgroups.PodPath(p.Object.UID, container.QOS(p.Object))
	one := &podUsage{Pod: p, setting: c.settings.get(path, version)}
	if err := one.readFrom(r, path, all); err != nil {
		return nil, err
	}
	if at := p.Object.Status.StartTime; at != nil {
		one.usage.Created = at.Time
	}
	for _, m := range p.Containers {
		u := containerUsage{Container: m, setting: c.settings.get(m.ID, version)}
		if err := u.read(r, one, all); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		u.usage.Created = startOf(p.Object, m.Name)
		one.containers = append(one.containers, u)
	}
	if !all {
		return one, nil
	}
	sandbox := &containerUsage{ID: p.Sandbox, Image: c.SandboxImage, setting: c.settings.get(p.Sandbox, version)}
	if err := sandbox.read(r, one, all); err == nil {
		sandbox.usage.Created = p.SandboxCreated
		one.sandbox = sandbox
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return one, nil
}

// startOf returns when a running container was started.
func startOf(p *corev1.Pod, name string) time.Time {
	for _, list := range [][]corev1.ContainerStatus{p.Status.ContainerStatuses, p.Status.InitContainerStatuses} {
		for i := range list {
			if s := &list[i]; s.Name == name && s.State.Running != nil {
				return s.State.Running.StartedAt.Time
			}
		}
	}
	return time.Time{}
}

// read reads the usage of a container in a pod.
func (u *containerUsage) read(r *cgroup.Reader, pod *podUsage, all bool) (err error) {
	// In an unchanged pod, only the counters of a quota change: the kernel counts periods for a while after the last
	// process has run.
	if u.last != nil && u.last.Limits.CPUQuota == 0 && pod.usage.IsSame(pod.last) {
		same := *u.last
		same.At = pod.usage.At
		u.usage = &same
		return nil
	}
	for _, path := range cgroup.ContainerPaths(pod.path, u.ID) {
		if err = u.readFrom(r, path, all); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

func (u *measured) readFrom(r *cgroup.Reader, path string, all bool) (err error) {
	u.path = path
	if all {
		u.usage, err = r.Usage(path, u.last)
	} else {
		u.usage, err = r.Basic(path)
	}
	return err
}
