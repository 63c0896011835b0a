// Package eviction keeps a node working when memory, disk space, inodes or process IDs run out. It reads what is left,
// sets the node's pressure conditions, and frees resources: unused containers and images first, then pods, in the order
// of upstream's kubelet. Unlike that, it also holds pods responsible for local volumes that exceed their claims.
//
//	m := eviction.New(eviction.Config{Hard: eviction.DefaultHard(), PressureTransitionPeriod: 5 * time.Minute}, deps)
//	err := m.Run(ctx)
//
// On an idle node, it reads a few small files and asks for the state of one file system every ten seconds.
package eviction

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/pod"
	"skiff/internal/chans"
	"skiff/internal/files/diskusage"
	"skiff/internal/kube/seconds"
)

const (
	// checkPeriod is the time between two observations, and minPeriod that while something runs out fast.
	checkPeriod = 10 * time.Second
	minPeriod   = 500 * time.Millisecond
	// cleanTimeout is how long the removal of containers, and that of images, may take before pods are evicted.
	cleanTimeout = time.Minute
	// pauseFactor is how much longer than a search for something to reclaim the pause after it is, if there was
	// nothing. The search may read many files.
	pauseFactor = 20
	// stallDecay is how long stalls that have ended still show in the kernel's average.
	stallDecay = 16 * time.Second
	// stopTimeout is how long an evicted pod may take to free its resources before another one is evicted.
	stopTimeout = 30 * time.Second
	// reminder is how often an event is recorded while the pressure does not end.
	reminder = 5 * time.Minute
	// immediately is the grace period in seconds of pods that are evicted because of a hard threshold.
	immediately = 1
)

// Pods are the pods of the node.
type Pods interface {
	// Active returns the pods that use resources.
	Active() []*corev1.Pod
	// MemoryUsage returns false if the usage is unknown.
	MemoryUsage(p *corev1.Pod) (pod.MemoryUsage, bool)
	DiskUsage(ctx context.Context, p *corev1.Pod) (pod.DiskUsage, error)
	// Evict stops a pod. The channel is closed when its resources are free.
	Evict(p *corev1.Pod, e pod.Eviction) <-chan struct{}
	// RemoveDeadContainers removes the containers of pods that have ended.
	RemoveDeadContainers(ctx context.Context)
}

// Images are the images on the node.
type Images interface {
	RemoveUnused(ctx context.Context)
}

// Deps are the dependencies of a Manager.
type Deps struct {
	Pods   Pods
	Images Images
	// Volumes may be nil.
	Volumes Volumes
	Node    Node
	// Changed is called when Conditions has changed.
	Changed func()
	// Checked is called after each regular check. It may be nil.
	Checked func()
	// Event records a warning about the node.
	Event func(reason, message string)
	Log   *slog.Logger
}

// Manager evicts pods.
type Manager struct {
	cfg        Config
	deps       Deps
	pressure   *pressure
	conditions atomic.Pointer[[]corev1.NodeConditionType]
	reminders  rate.Sometimes
	wake       chan struct{}
	// stuck are pods that did not end after their eviction.
	stuck map[types.UID]bool
	// pauses has the ends of the pauses in which nothing is reclaimed, by signal.
	pauses map[Signal]time.Time
	// freeing has what the last eviction for a disk has yet to bring.
	freeing map[Signal]freeing
	// accounts has the last measurements of disks under the present pressure.
	accounts map[accountKey]account

	// firstUsage is the disk usage of pods when it was first measured under the present pressure.
	firstUsage map[usageKey]int64
	// deletedFiles are the files that pods had deleted but still used at the last ranking, see pod.DiskUsage.
	deletedFiles map[string]diskusage.Usage

	// seen and seenAt are the last observations.
	seen   observations
	seenAt time.Time
}

type usageKey struct {
	pod    types.UID
	signal Signal
}

// New returns a Manager.
func New(cfg Config, deps Deps) *Manager {
	m := &Manager{cfg: cfg, deps: deps, pressure: newPressure(cfg), reminders: rate.Sometimes{Interval: reminder}, stuck: map[types.UID]bool{}, pauses: map[Signal]time.Time{}}
	m.firstUsage, m.deletedFiles, m.freeing = map[usageKey]int64{}, map[string]diskusage.Usage{}, map[Signal]freeing{}
	m.accounts, m.wake = map[accountKey]account{}, make(chan struct{}, 1)
	m.conditions.Store(new([]corev1.NodeConditionType))
	return m
}

// Conditions returns the pressure conditions that are true, sorted.
func (m *Manager) Conditions() []corev1.NodeConditionType { return *m.conditions.Load() }

// Run evicts pods until ctx is canceled.
func (m *Manager) Run(ctx context.Context) error {
	if len(m.pressure.thresholds) == 0 {
		return nil
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.wake:
			timer.Reset(0)
		case <-timer.C:
			timer.Reset(m.sync(ctx))
			if m.deps.Checked != nil {
				m.deps.Checked()
			}
		}
	}
}

// CheckNow makes Run check the resources without delay.
func (m *Manager) CheckNow() { chans.Notify(m.wake) }

// Observe updates Conditions. It is called before Run, so that the node's first status is right.
func (m *Manager) Observe(ctx context.Context) { m.observe(ctx, time.Now()) }

// observe reads what is left, and returns the thresholds for which something must be reclaimed.
func (m *Manager) observe(ctx context.Context, now time.Time) []threshold {
	m.seen, m.seenAt = m.deps.Node.observe(ctx), now
	// A small box also stalls while it starts pods, and must not refuse them for that.
	if _, stalls := m.seen[stalledMemory]; stalls && len(m.rank(ctx, stalledMemory)) == 0 {
		delete(m.seen, stalledMemory)
	}
	act := m.pressure.update(now, m.seen)
	if conditions := m.pressure.conditions(now); !slices.Equal(conditions, m.Conditions()) {
		m.conditions.Store(&conditions)
		m.deps.Changed()
	}
	return act
}

// sync frees resources if necessary, and returns the time until the next sync.
func (m *Manager) sync(ctx context.Context) time.Duration {
	now, before, beforeAt := time.Now(), m.seen, m.seenAt
	act := m.observe(ctx, now)
	if len(act) == 0 {
		m.reminders = rate.Sometimes{Interval: reminder}
		clear(m.stuck)
		clear(m.pauses)
		clear(m.freeing)
		clear(m.accounts)
		clear(m.firstUsage)
	}
	for _, t := range act {
		began := time.Now()
		if began.Before(m.pauses[t.signal]) {
			continue
		}
		if m.reclaim(ctx, t) {
			m.pauses[stalledMemory] = time.Now().Add(stallDecay)
			return minPeriod
		}
		ended := time.Now()
		m.pauses[t.signal] = ended.Add(pauseFactor * ended.Sub(began))
	}
	return m.pressure.wait(now, before, m.seen, now.Sub(beforeAt))
}

// reclaim frees the resource of a threshold. It reports whether another attempt may help.
func (m *Manager) reclaim(ctx context.Context, t threshold) bool {
	o := m.seen
	resource := kinds[t.signal].resource
	m.reminders.Do(func() {
		m.deps.Event("EvictionThresholdMet", fmt.Sprintf("Attempting to reclaim %s: less than %s are available", resource, format(resource, t.value.Of(o[t.signal].capacity))))
		m.deps.Log.Warn("the node is running out of a resource", "resource", string(resource), "signal", string(t.signal), "available", o[t.signal].available)
	})
	if m.reclaimNode(ctx, t.signal) {
		if o = m.deps.Node.observe(ctx); !o.met(t, true) {
			return true
		}
	}
	if m.freeing[t.signal].isPending(o[t.signal]) {
		return true
	}
	delete(m.freeing, t.signal)
	candidates := m.rank(ctx, t.signal)
	if kinds[t.signal].condition == corev1.NodeDiskPressure {
		return m.reclaimDisk(ctx, t, candidates, o)
	}
	if len(candidates) == 0 || ctx.Err() != nil {
		return false
	}
	// If the kernel has killed the culprit meanwhile, another pod is the first now.
	if m.deps.Node.observe(ctx).met(t, true) {
		m.evictCandidate(ctx, t, candidates[0], o)
	}
	return true
}

// reclaimNode removes what nobody needs from the file system that is full, and reports whether there is such a thing.
func (m *Manager) reclaimNode(ctx context.Context, s Signal) bool {
	if kinds[s].condition != corev1.NodeDiskPressure {
		return false
	}
	disks := m.deps.Node.disks(ctx)
	containers, images := disks.holds(s)
	clean := func(remove func(context.Context)) {
		ctx, cancel := context.WithTimeout(ctx, cleanTimeout)
		defer cancel()
		remove(ctx)
	}
	if containers {
		clean(m.deps.Pods.RemoveDeadContainers)
	}
	if images {
		clean(m.deps.Images.RemoveUnused)
	}
	return containers || images
}

func (m *Manager) evictCandidate(ctx context.Context, t threshold, c candidate, o observations) {
	message, annotations := describe(t, c, o[t.signal])
	m.evict(ctx, t, c.pod, pod.Eviction{Message: message, Annotations: annotations, Disruption: true})
}

// evict stops a pod, and waits until its resources are free. It sets the signal and the grace period of e.
func (m *Manager) evict(ctx context.Context, t threshold, p *corev1.Pod, e pod.Eviction) {
	grace := int64(immediately)
	if t.grace > 0 {
		grace = m.cfg.MaxPodGracePeriod
		if own := p.Spec.TerminationGracePeriodSeconds; own != nil && (grace < 0 || *own < grace) {
			grace = *own
		}
	}
	m.deps.Log.Warn("evicting a pod", "pod", p.Namespace+"/"+p.Name, "signal", string(t.signal))
	e.Signal, e.GracePeriod = string(t.signal), grace
	gone := m.deps.Pods.Evict(p, e)
	timeout := time.NewTimer(stopTimeout + seconds.Duration(max(grace, 0)))
	defer timeout.Stop()
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case <-gone:
			return
		case <-timeout.C:
			m.stuck[p.UID] = true
			return
		case <-ctx.Done():
			return
		case now := <-check.C:
			// The pod may have an hour to stop. If a hard threshold is met meanwhile, there is no time for that.
			if t.grace > 0 && slices.ContainsFunc(m.observe(ctx, now), func(t threshold) bool { return t.grace == 0 }) {
				return
			}
		}
	}
}

// Admit returns why a pod may not start while the node lacks something, "" if it may.
func (m *Manager) Admit(p *corev1.Pod) string {
	conditions := m.Conditions()
	if len(conditions) == 0 || container.IsCritical(p) {
		return ""
	}
	if len(conditions) == 1 && conditions[0] == corev1.NodeMemoryPressure {
		if container.QOS(p) != corev1.PodQOSBestEffort || toleratesMemoryPressure(p) {
			return ""
		}
	}
	return fmt.Sprintf("The node had condition: %v. ", conditions)
}

func toleratesMemoryPressure(p *corev1.Pod) bool {
	taint := &corev1.Taint{Key: corev1.TaintNodeMemoryPressure, Effect: corev1.TaintEffectNoSchedule}
	return scheduling.TolerationsTolerateTaint(klog.Logger{}, p.Spec.Tolerations, taint, true)
}
