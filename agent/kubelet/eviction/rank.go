package eviction

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/pod"
	"skiff/internal/files/diskusage"
	"skiff/internal/order"
)

const (
	// measureTimeout and rankTimeout limit how long the disk usage of a pod, and that of all pods, is measured. A pod can
	// have millions of files. What was found until then counts.
	measureTimeout = 10 * time.Second
	rankTimeout    = time.Minute
	// A pod that uses less is not evicted to free a disk: others fill it, and without the pod, it would be as full.
	worthwhileBytes  = 1 << 20
	worthwhileInodes = 100
	// The same applies to memory.
	worthwhileMemory = 2 << 20
	// stallingMemory is how far a pod must exceed its request to be held responsible for stalls, which have many causes.
	stallingMemory = 16 << 20
)

// candidate is a pod that could be evicted.
type candidate struct {
	pod *corev1.Pod
	// known is false if the usage could not be determined.
	known bool
	// usage and request are amounts of the resource that runs out.
	usage, request int64
	// passed is the part of usage that is in files of other pods, and growth what has come since the pressure began.
	passed, growth int64
	// containers has the usage of the containers.
	containers map[string]int64
}

// exceeds reports whether the pod uses more than it has requested.
func (c *candidate) exceeds() bool { return c.usage > c.request }

// helps reports whether an eviction of the pod would make a difference to a signal.
func (c *candidate) helps(s Signal) bool {
	switch {
	case s == stalledMemory:
		return c.usage-c.request >= stallingMemory
	case kinds[s].condition == corev1.NodeMemoryPressure:
		return !c.known || c.usage >= worthwhileMemory
	case kinds[s].condition == corev1.NodeDiskPressure:
		return c.usage >= worthwhile(s)
	}
	return true
}

// rank returns the pods that could be evicted because of a signal, the first one first. As in upstream's kubelet, these are
// pods whose memory usage is unknown, then those that use more than they have requested, then those with a low priority, then
// those that exceed their request the most. For process IDs, which cannot be requested, the priority comes first.
func (m *Manager) rank(ctx context.Context, s Signal) []candidate {
	ctx, cancel := context.WithTimeout(ctx, rankTimeout)
	defer cancel()
	var all []candidate
	clear(m.deletedFiles)
	for _, p := range m.deps.Pods.Active() {
		if m.stuck[p.UID] || container.IsCritical(p) {
			continue
		}
		if c := m.measure(ctx, p, s); c.helps(s) {
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		if s == PIDAvailable {
			return cmp.Or(byPriority(a, b), order.TrueFirst(!a.known, !b.known), cmp.Compare(b.usage, a.usage))
		}
		return cmp.Or(order.TrueFirst(!a.known, !b.known), order.TrueFirst(a.exceeds(), b.exceeds()), byPriority(a, b), cmp.Compare(b.usage-b.request, a.usage-a.request))
	})
	return all
}

// worthwhile returns the least usage for which a pod is evicted because of a signal about a disk.
func worthwhile(s Signal) int64 {
	return amount(diskusage.Usage{Bytes: worthwhileBytes, Inodes: worthwhileInodes}, s)
}

// amount returns the bytes or the inodes, whichever a signal is about.
func amount(u diskusage.Usage, s Signal) int64 {
	if kinds[s].resource == inodes {
		return u.Inodes
	}
	return u.Bytes
}

func byPriority(a, b candidate) int {
	return cmp.Compare(ptr.Deref(a.pod.Spec.Priority, 0), ptr.Deref(b.pod.Spec.Priority, 0))
}

// measure determines how much a pod uses of what the signal is about.
func (m *Manager) measure(ctx context.Context, p *corev1.Pod, s Signal) candidate {
	c := candidate{pod: p}
	resource := kinds[s].resource
	if resource == corev1.ResourceMemory || resource == pids {
		usage, ok := m.deps.Pods.MemoryUsage(p)
		c.known, c.usage, c.containers = ok, usage.WorkingSet, usage.Containers
		if s.isDerived() { // for these, the cache is available
			c.usage -= usage.Cache
		}
		if resource == pids {
			c.usage, c.containers = usage.Threads, nil
		}
	} else {
		usage, disks := m.measureDisk(ctx, p), m.deps.Node.disks(ctx)
		c.usage, c.containers = disks.usage(usage, s)
		if _, here := disks.counts(s); here {
			c.passed = amount(usage.Passed, s)
		}
		c.known, c.usage = true, c.usage+c.passed
		for mount, files := range usage.Deleted {
			sum := m.deletedFiles[mount]
			m.deletedFiles[mount] = diskusage.Usage{Bytes: sum.Bytes + files.Bytes, Inodes: sum.Inodes + files.Inodes}
		}
	}
	if resource != inodes && resource != pids {
		requests := resourcehelper.PodRequests(p, resourcehelper.PodResourcesOptions{})
		q := requests[resource]
		c.request = q.Value()
	}
	return c
}

// measureDisk returns the disk usage of a pod as far as it can be determined. Pods with an unknown usage must not be evicted
// first: it is unknown because another pod has millions of files, or because the pod has no volumes yet.
func (m *Manager) measureDisk(ctx context.Context, p *corev1.Pod) pod.DiskUsage {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	usage, err := m.deps.Pods.DiskUsage(ctx, p)
	if err != nil {
		m.deps.Log.Debug("the disk usage of a pod is incomplete", "pod", p.Namespace+"/"+p.Name, "err", err)
	}
	return usage
}

// usage returns what a pod uses on the file system that a signal is about, and the disk usage of its containers.
func (d disks) usage(u pod.DiskUsage, s Signal) (total int64, containers map[string]int64) {
	amount := func(x diskusage.Usage) int64 { return amount(x, s) }
	layers, rest := d.counts(s)
	containers = map[string]int64{}
	for name, files := range u.Layers {
		containers[name] += amount(files)
		if layers {
			total += amount(files)
		}
	}
	for name, files := range u.Logs {
		containers[name] += amount(files)
		if rest {
			total += amount(files)
		}
	}
	if rest {
		total += amount(u.Shared)
		for _, files := range u.Volumes {
			total += amount(files)
		}
	}
	return total, containers
}
