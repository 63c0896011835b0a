package stats

import (
	"bufio"
	"io"

	statsapi "k8s.io/kubelet/pkg/apis/stats/v1alpha1"

	"skiff/agent/kubelet/cgroup"
)

// resourceMetrics are the metrics of /metrics/resource that containers and pods have in common. Those
// of pods also include what belongs to no container.
var resourceMetrics = []struct {
	name, help, kind string
	value            func(u *cgroup.Usage) float64
}{
	{"cpu_usage_seconds_total", "[STABLE] Cumulative CPU time in core-seconds", counter, func(u *cgroup.Usage) float64 { return u.CPU.Total.Seconds() }},
	{"memory_working_set_bytes", "[STABLE] Current working set in bytes", gauge, func(u *cgroup.Usage) float64 { return float64(u.Memory.WorkingSet()) }},
	{"swap_usage_bytes", "Current swap usage in bytes", gauge, func(u *cgroup.Usage) float64 { return float64(u.Memory.Swap) }},
}

// Resource writes the metrics that metrics servers and autoscalers use (KEP-727).
func (c *Collector) Resource(w io.Writer) error {
	t := &text{Writer: bufio.NewWriterSize(w, 32<<10)}
	pods, err := c.readResource()
	for _, m := range resourceMetrics {
		name := "container_" + m.name
		t.family(name, m.help+" of the container", m.kind)
		eachContainer(pods, func(labels string, u *cgroup.Usage) { t.sample(name, labels, "", m.value(u), milliseconds(u.At)) })
	}
	t.family("container_swap_limit_bytes", "Current swap limit in bytes of the container", gauge)
	eachContainer(pods, func(labels string, u *cgroup.Usage) {
		if u.Limits.SwapLimited {
			t.sample("container_swap_limit_bytes", labels, "", float64(u.Limits.Swap), milliseconds(u.At))
		}
	})
	t.family("container_start_time_seconds", "[STABLE] Start time of the container since unix epoch in seconds", gauge)
	eachContainer(pods, func(labels string, u *cgroup.Usage) {
		if !u.Created.IsZero() {
			t.sample("container_start_time_seconds", labels, "", float64(u.Created.Unix()), 0)
		}
	})
	for _, m := range resourceMetrics {
		name := "pod_" + m.name
		t.family(name, m.help+" of the pod", m.kind)
		for i := range pods {
			t.sample(name, pods[i].labels(), "", m.value(pods[i].usage), milliseconds(pods[i].usage.At))
		}
	}
	node := c.node(&rates{})
	t.node(&node)
	failed := 0.0
	if err != nil {
		failed = 1
	}
	t.family("resource_scrape_error", "[STABLE] 1 if there was an error while getting container metrics, 0 otherwise", gauge)
	t.sample("resource_scrape_error", "", "", failed, 0)
	return t.Flush()
}

// readResource reads the basic usage of all pods, and the swap limits of their containers.
func (c *Collector) readResource() ([]podUsage, error) {
	if c.Cgroups == nil {
		return nil, errNoCgroups
	}
	r := c.Cgroups.Reader()
	defer r.Close()
	pods, err := c.readPods(r, false)
	for i := range pods {
		for _, m := range pods[i].containers {
			m.usage.Limits.Swap, m.usage.Limits.SwapLimited = r.SwapLimit(m.path)
		}
	}
	return pods, err
}

// node writes the metrics of the whole node.
func (t *text) node(n *statsapi.NodeStats) {
	write := func(name, help, kind string, value *uint64, unit float64, at int64) {
		if value != nil {
			t.family(name, help, kind)
			t.sample(name, "", "", float64(*value)/unit, at)
		}
	}
	if n.CPU != nil {
		write("node_cpu_usage_seconds_total", "[STABLE] Cumulative CPU time of the node in core-seconds", counter, n.CPU.UsageCoreNanoSeconds, 1e9, milliseconds(n.CPU.Time.Time))
	}
	if n.Memory != nil {
		write("node_memory_working_set_bytes", "[STABLE] Current working set of the node in bytes", gauge, n.Memory.WorkingSetBytes, 1, milliseconds(n.Memory.Time.Time))
	}
	if n.Swap != nil {
		write("node_swap_usage_bytes", "Current swap usage of the node in bytes", gauge, n.Swap.SwapUsageBytes, 1, milliseconds(n.Swap.Time.Time))
	}
}

func eachContainer(pods []podUsage, fn func(labels string, u *cgroup.Usage)) {
	for i := range pods {
		for _, m := range pods[i].containers {
			fn(label("container", m.Name)+","+pods[i].labels(), m.usage)
		}
	}
}

func (p *podUsage) labels() string {
	return label("namespace", p.Object.Namespace) + "," + label("pod", p.Object.Name)
}
