package stats

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/internal/protocol/resourcemetrics"
)

// history has the usage of the last hours, in 2.7 KiB for the node and for each running pod.
type history struct {
	mu sync.Mutex
	// began is when minute 0 began. Minutes follow the monotonic clock, because that of a box may jump.
	began time.Time
	// recorded is the number of the last minute in which everything was read.
	recorded int
	// series are by the IDs of pods, NAMESPACE/NAME, and nodeKey.
	series map[string]*series
}

// Record adds the usage of the node and its pods to their history if a new minute has begun. It must be called
// several times per minute.
func (c *Collector) Record() {
	h := &c.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.series == nil {
		h.began, h.series, h.recorded = time.Now(), map[string]*series{}, -1
	}
	minute := int(time.Since(h.began) / time.Minute)
	if minute == h.recorded {
		return
	}
	readings := c.podReadings(func(string) bool { return true })
	readings[nodeKey] = c.nodeReading()
	maps.DeleteFunc(h.series, func(id string, _ *series) bool { _, ok := readings[id]; return !ok })
	h.recorded = minute
	h.add(readings)
}

// History returns the sum of what the pods with these IDs (NAMESPACE/NAME) have used, or without IDs the usage of the node. Pods
// that do not run here count as nothing. Without minutes, it only has the latest sample.
func (c *Collector) History(pods []string, minutes bool) *resourcemetrics.History {
	c.Record()
	h := &c.history
	h.mu.Lock()
	defer h.mu.Unlock()
	var readings map[string]reading
	if len(pods) == 0 {
		readings = map[string]reading{nodeKey: c.nodeReading()}
	} else {
		readings = c.podReadings(func(id string) bool { return slices.Contains(pods, id) })
	}
	h.add(readings)
	sum := &resourcemetrics.History{}
	for id := range readings {
		sum.Add(h.series[id].history(minutes))
	}
	return sum
}

// Means returns the usage of the last minutes.
func (c *Collector) Means() resourcemetrics.Means {
	c.Record()
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	means := resourcemetrics.Means{Pods: map[string]*resourcemetrics.Sample{}}
	for id, s := range c.history.series {
		minutes := s.history(true).Minutes
		means.Pods[id] = resourcemetrics.Mean(minutes[:min(len(minutes), resourcemetrics.MeanMinutes)])
	}
	means.Node = means.Pods[nodeKey]
	delete(means.Pods, nodeKey)
	return means
}

func (h *history) add(readings map[string]reading) {
	for id, r := range readings {
		if s := h.series[id]; s != nil {
			s.add(h.recorded, r)
		} else {
			h.series[id] = newSeries(h.recorded, r)
		}
	}
}

func (c *Collector) nodeReading() reading {
	r := reading{at: time.Now()}
	r.cpu, _, _ = processorTime() // without /proc, the plots show no usage
	if m, err := ReadMemory(); err == nil {
		r.memory = m.WorkingSet()
	}
	if fs := fsStats(c.Dir, metav1.Time{}); fs != nil {
		r.diskUsed = *fs.UsedBytes
	}
	// What passes the pods' bridge and the overlay is either local, or also passes a real interface.
	r.addLinks(slices.DeleteFunc(links("self"), func(l link) bool { return strings.HasPrefix(l.name, "skiff") }))
	return r
}

// podReadings reads the wanted pods, by their IDs. It leaves out those that have ended meanwhile.
func (c *Collector) podReadings(wanted func(id string) bool) map[string]reading {
	readings, pods := map[string]reading{}, c.Pods()
	if c.Cgroups == nil || len(pods) == 0 {
		return readings
	}
	reader := c.Cgroups.Reader()
	defer reader.Close()
	for _, p := range pods {
		if id := p.Object.Namespace + "/" + p.Object.Name; wanted(id) {
			if r, err := c.podReading(reader, p); err == nil {
				readings[id] = r
			}
		}
	}
	return readings
}

func (c *Collector) podReading(reader *cgroup.Reader, p Pod) (reading, error) {
	path := c.Cgroups.PodPath(p.Object.UID, container.QOS(p.Object))
	u, err := reader.Usage(path, nil)
	if err != nil {
		return reading{}, err
	}
	r := reading{at: u.At, cpu: u.CPU.Total, memory: u.Memory.WorkingSet()}
	for _, device := range u.IO {
		// Not the sum, because a logical volume and the disk below it both report an access.
		r.diskIO = max(r.diskIO, device.ReadBytes+device.WriteBytes)
	}
	if p.Object.Spec.HostNetwork || len(p.Containers) == 0 {
		return r, nil
	}
	if pids := c.Cgroups.Processes(path, p.Containers[0].ID); len(pids) > 0 {
		r.addLinks(links(pids[0]))
	}
	return r, nil
}

func (r *reading) addLinks(all []link) {
	for _, l := range all {
		r.received, r.sent = r.received+l.rxBytes, r.sent+l.txBytes
	}
}
