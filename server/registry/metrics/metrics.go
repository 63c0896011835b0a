// Package metrics describes the resources of the API group metrics.k8s.io: the current usage of CPU and
// memory of nodes and pods, for kubectl top and autoscalers. It is read from the nodes when a client asks.
package metrics

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"skiff/internal/protocol/resourcemetrics"
	"skiff/server/registry"
	"skiff/server/registry/core"
	"skiff/server/registry/table"
)

// Group is the API group's name.
const Group = metricsv1beta1.GroupName

// Deps are the dependencies of the resources. With the zero value, there are no metrics.
type Deps struct {
	Nodes corelisters.NodeLister
	Pods  corelisters.PodLister
	// Connect connects to the nodes.
	Connect core.NodeConn
}

var readVerbs = []string{"get", "list"}

// Resources returns the group's resources.
func Resources(d Deps) []*registry.Resource {
	r := newReader(d)
	return []*registry.Resource{
		{
			Group: Group, Plural: "nodes", Singular: "", Kind: "NodeMetrics", Verbs: readVerbs, Computed: r.nodes,
			Versions: []registry.Version{{Name: "v1beta1", New: registry.New[metricsv1beta1.NodeMetrics](), NewList: registry.New[metricsv1beta1.NodeMetricsList]()}},
			Columns:  columns,
			Cells: registry.Cells(func(n *metricsv1beta1.NodeMetrics) []any {
				return cells(n.Name, n.Usage, n.Window)
			}),
		},
		{
			Group: Group, Plural: "pods", Singular: "", Kind: "PodMetrics", Namespaced: true, Verbs: readVerbs, Computed: r.pods,
			Versions: []registry.Version{{Name: "v1beta1", New: registry.New[metricsv1beta1.PodMetrics](), NewList: registry.New[metricsv1beta1.PodMetricsList]()}},
			Columns:  columns,
			Cells: registry.Cells(func(p *metricsv1beta1.PodMetrics) []any {
				total := corev1.ResourceList{}
				for _, c := range p.Containers {
					for name, q := range c.Usage {
						sum := total[name]
						sum.Add(q)
						total[name] = sum
					}
				}
				return cells(p.Name, total, p.Window)
			}),
		},
	}
}

var columns = []table.Column{
	table.Name(),
	table.String("Cpu", "CPU that is in use, in cores"),
	table.String("Memory", "Memory that is in use"),
	table.String("Window", "Time over which the usage of CPU is averaged"),
}

func cells(name string, usage corev1.ResourceList, window metav1.Duration) []any {
	return []any{name, usage.Cpu().String(), usage.Memory().String(), window.Duration.String()}
}

// resourceList converts the usage that a node has reported.
func resourceList(u resourcemetrics.Usage) corev1.ResourceList {
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewScaledQuantity(max(u.CPU, 0), resource.Nano),
		corev1.ResourceMemory: *resource.NewQuantity(max(u.Memory, 0), resource.BinarySI),
	}
}

func window(u resourcemetrics.Usage) metav1.Duration {
	return metav1.Duration{Duration: max(u.Window, 0).Round(time.Millisecond)}
}
