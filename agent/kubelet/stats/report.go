package stats

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/resourcemetrics"
)

// Report returns the current usage of CPU and memory.
func (c *Collector) Report(ctx context.Context) (*resourcemetrics.Report, error) {
	pods, rates, err := c.readWithRates(ctx, false)
	if err != nil {
		return nil, err
	}
	out := &resourcemetrics.Report{Node: nodeUsage(rates), Pods: make([]resourcemetrics.Pod, 0, len(pods))}
	for i := range pods {
		p := &pods[i]
		one := resourcemetrics.Pod{Namespace: p.Object.Namespace, Name: p.Object.Name, UID: podID(p.Object), Containers: map[string]resourcemetrics.Usage{}}
		for _, m := range p.containers {
			r := rates.of(m.path, m.usage)
			one.Containers[m.Name] = resourcemetrics.Usage{At: m.usage.At, Window: r.window, CPU: r.nanocores(), Memory: int64(m.usage.Memory.WorkingSet())}
		}
		out.Pods = append(out.Pods, one)
	}
	return out, nil
}

// podID returns the ID by which the API knows the pod. A static pod has another UID there.
func podID(p *corev1.Pod) string {
	if hash := p.Annotations["kubernetes.io/config.hash"]; hash != "" {
		return hash
	}
	return string(p.UID)
}

func nodeUsage(rates *rates) resourcemetrics.Usage {
	now := metav1.Now()
	u := resourcemetrics.Usage{At: now.Time}
	if used, boot, err := processorTime(); err == nil {
		r := rates.since(nodeKey, boot, now.Time, used)
		u.Window, u.CPU = r.window, r.nanocores()
	}
	if memory, _ := nodeMemory(now); memory != nil {
		u.Memory = int64(*memory.WorkingSetBytes)
	}
	return u
}

func (r rate) nanocores() int64 { return int64(r.cores * 1e9) }
