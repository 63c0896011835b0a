package eviction

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/localvolume"
	"skiff/agent/kubelet/pod"
)

// Volumes are the node's local persistent volumes. Upstream's kubelet ignores them, and so evicts all other pods when
// one of them fills the disk.
type Volumes interface {
	// Measure returns those on the file system with the pods' other volumes and their logs.
	Measure(ctx context.Context) []localvolume.Usage
	// Users returns the pods that have a volume.
	Users(path string) []types.UID
	// Hold keeps further pods from writing to a volume until it fits its claim.
	Hold(v localvolume.Usage)
}

// shortage is who has how much of a disk that runs full. Amounts are bytes or inodes.
type shortage struct {
	// missing is how much less than the threshold is free, and capacity the size of the disk.
	missing, capacity int64
	// notable is the least amount for which a namespace or a pod is blamed.
	notable int64
	// pods is the usage of all candidates, volumes that of all volumes, and excess what the overfull ones have too much.
	pods, volumes, excess int64
	// overfull are the volumes that exceed their claims, of the namespaces where that is notable.
	overfull []localvolume.Usage
}

// reclaimDisk stops the pods whose volumes exceed their claims, or else evicts one of the candidates, unless that would
// hit a pod which has nothing to do with the shortage. It reports whether a pod was stopped, or the shortage has ended.
func (m *Manager) reclaimDisk(ctx context.Context, t threshold, candidates []candidate, o observations) bool {
	s := m.assess(ctx, t, candidates, o[t.signal])
	// What was erased during the measurement is no longer anybody's, and must not be blamed on pods.
	now := m.deps.Node.observe(ctx)
	if !now.met(t, true) {
		return true
	}
	// The same goes for what is deleted, but not free yet.
	seen := o[t.signal]
	coming := max(now[t.signal].available-seen.available, m.unfreed(ctx, t.signal, s.pods+s.volumes, seen))
	if soon := (observations{t.signal: {seen.available + coming, seen.capacity}}); !soon.met(t, true) {
		return false
	}
	s.missing -= coming
	first := slices.IndexFunc(candidates, s.isWorseThanVolumes)
	if first < 0 && m.stopOverfull(ctx, t, s.overfull) {
		return true
	}
	if first < 0 || len(s.overfull) == 0 {
		first = slices.IndexFunc(candidates, func(c candidate) bool { return !s.spares(c) })
	}
	if first < 0 || ctx.Err() != nil {
		return false
	}
	c := candidates[first]
	if m.evictCandidate(ctx, t, c, o); c.usage >= s.notable && !m.stuck[c.pod.UID] {
		m.freeing[t.signal] = freeing{available: o[t.signal].available + c.usage/2, until: time.Now().Add(stopTimeout)}
	}
	return true
}

// freeing is what an eviction is expected to bring. The layers of a pod are only removed when the API has recorded its end,
// and then in the background.
type freeing struct {
	available int64
	until     time.Time
}

// isPending reports whether it is too early to evict another pod.
func (f freeing) isPending(seen observation) bool {
	return seen.available < f.available && time.Now().Before(f.until)
}

// assess measures the volumes, and sets the growth of the candidates.
func (m *Manager) assess(ctx context.Context, t threshold, candidates []candidate, seen observation) shortage {
	limit := t.value.Of(seen.capacity)
	s := shortage{missing: limit - seen.available, capacity: seen.capacity, notable: max(limit/10, worthwhile(t.signal))}
	for i := range candidates {
		c, key := &candidates[i], usageKey{candidates[i].pod.UID, t.signal}
		if _, ok := m.firstUsage[key]; !ok {
			m.firstUsage[key] = c.usage
		}
		c.growth, s.pods = c.usage-m.firstUsage[key], s.pods+c.usage
	}
	if _, here := m.deps.Node.disks(ctx).counts(t.signal); !here || m.deps.Volumes == nil {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, rankTimeout)
	defer cancel()
	excess := map[string]int64{}
	for _, v := range m.deps.Volumes.Measure(ctx) {
		for mount, deleted := range m.deletedFiles {
			if strings.Contains(mount+"/", "/"+filepath.Base(v.Path)+"/") {
				v.Used.Bytes, v.Used.Inodes = v.Used.Bytes+deleted.Bytes, v.Used.Inodes+deleted.Inodes
			}
		}
		s.volumes += amount(v.Used, t.signal)
		if over := amount(v.Used, t.signal) - amount(v.Claimed, t.signal); over > 0 {
			excess[v.Namespace] += over
			s.overfull = append(s.overfull, v)
		}
	}
	s.overfull = slices.DeleteFunc(s.overfull, func(v localvolume.Usage) bool { return excess[v.Namespace] < s.notable })
	for _, over := range excess {
		if over >= s.notable {
			s.excess += over
		}
	}
	return s
}

// isWorseThanVolumes reports whether a pod is evicted before any volume is blamed. Many volumes exceed their claims for
// years without doing harm.
func (s *shortage) isWorseThanVolumes(c candidate) bool {
	return c.usage-c.request > min(s.excess, s.capacity/5) || c.passed >= s.notable
}

// spares reports whether volumes, and not this pod, have filled the disk.
func (s *shortage) spares(c candidate) bool {
	if c.growth >= s.notable || c.passed >= s.notable {
		return false
	}
	return s.excess > 0 && s.excess >= s.missing || s.pods < s.missing && s.pods < s.volumes
}

// stopOverfull holds volumes, and stops their pods. It reports whether there were any pods.
func (m *Manager) stopOverfull(ctx context.Context, t threshold, volumes []localvolume.Usage) (stopped bool) {
	active := m.deps.Pods.Active()
	for _, v := range volumes {
		uids := m.deps.Volumes.Users(v.Path)
		users := slices.DeleteFunc(slices.Clone(active), func(p *corev1.Pod) bool { return !slices.Contains(uids, p.UID) })
		if v.Trashed || slices.ContainsFunc(users, container.IsCritical) {
			continue
		}
		m.deps.Volumes.Hold(v)
		message := fmt.Sprintf("The node was low on resource: %v. The volume of PVC %s %s. Its data is kept, but no pod can mount it until it fits the PVC's size. ", kinds[t.signal].resource, v.Claim, v.Excess())
		for _, p := range users {
			if !m.stuck[p.UID] && ctx.Err() == nil {
				m.evict(ctx, t, p, pod.Eviction{Message: message})
				stopped = true
			}
		}
	}
	return stopped
}
