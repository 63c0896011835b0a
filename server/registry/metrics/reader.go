package metrics

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"golang.org/x/sync/errgroup"

	"skiff/internal/protocol/resourcemetrics"
	"skiff/server/api/jsonlimit"
	"skiff/server/registry"
)

const (
	// timeout limits the request to a node.
	timeout = 10 * time.Second
	// maxReport limits the size of a node's report in bytes. It suffices for thousands of containers.
	maxReport = 4 << 20
	// concurrency limits the requests to nodes of one read.
	concurrency = 16
	// maxAge is how long a report is used again, so that several autoscalers need only one.
	maxAge = 5 * time.Second
)

// reader reads the usage from the nodes.
type reader struct {
	Deps

	mu      sync.Mutex
	reports map[string]*report
}

// report is the last report of a node. Readers wait for one that is being read.
type report struct {
	mu   sync.Mutex
	at   time.Time
	last *resourcemetrics.Report
}

func newReader(d Deps) *reader { return &reader{Deps: d, reports: map[string]*report{}} }

// nodes returns the metrics of nodes. Those that do not answer are missing.
func (r *reader) nodes(ctx context.Context, q registry.Query) ([]registry.Object, error) {
	if r.Nodes == nil {
		return nil, nil
	}
	nodes, err := r.Nodes.List(selector(q))
	if err != nil {
		return nil, err
	}
	wanted := map[string]*corev1.Node{}
	for _, n := range nodes {
		if q.Name == "" || n.Name == q.Name {
			wanted[n.Name] = n
		}
	}
	var out []registry.Object
	each(ctx, r, wanted, func(n *corev1.Node, report *resourcemetrics.Report) {
		out = append(out, &metricsv1beta1.NodeMetrics{
			Name: n.Name, Labels: n.Labels, CreationTimestamp: metav1.Now(),
			Timestamp: metav1.NewTime(report.Node.At), Window: window(report.Node), Usage: resourceList(report.Node),
		})
	})
	return out, nil
}

// pods returns the metrics of pods. Those of nodes that do not answer are missing.
func (r *reader) pods(ctx context.Context, q registry.Query) ([]registry.Object, error) {
	if r.Pods == nil {
		return nil, nil
	}
	var pods []*corev1.Pod
	var err error
	if q.Namespace == "" {
		pods, err = r.Pods.List(selector(q))
	} else {
		pods, err = r.Pods.Pods(q.Namespace).List(selector(q))
	}
	if err != nil {
		return nil, err
	}
	wanted := map[string]map[string]*corev1.Pod{}
	for _, p := range pods {
		if p.Spec.NodeName == "" || p.Status.Phase != corev1.PodRunning || q.Name != "" && p.Name != q.Name {
			continue
		}
		if wanted[p.Spec.NodeName] == nil {
			wanted[p.Spec.NodeName] = map[string]*corev1.Pod{}
		}
		wanted[p.Spec.NodeName][p.Namespace+"/"+p.Name] = p
	}
	var out []registry.Object
	each(ctx, r, wanted, func(onNode map[string]*corev1.Pod, report *resourcemetrics.Report) {
		for i := range report.Pods {
			// A node can only report its own pods.
			if p := onNode[report.Pods[i].Namespace+"/"+report.Pods[i].Name]; p != nil && podID(p) == report.Pods[i].UID {
				if m := podMetrics(p, &report.Pods[i]); len(m.Containers) > 0 {
					out = append(out, m)
				}
			}
		}
	})
	return out, nil
}

// podID returns the UID that the pod has on its node. For static pods, it differs from that of the mirror
// pod.
func podID(p *corev1.Pod) string {
	if id := p.Annotations[corev1.MirrorPodAnnotationKey]; id != "" {
		return id
	}
	return string(p.UID)
}

func podMetrics(p *corev1.Pod, reported *resourcemetrics.Pod) *metricsv1beta1.PodMetrics {
	out := &metricsv1beta1.PodMetrics{Namespace: p.Namespace, Name: p.Name, Labels: p.Labels, CreationTimestamp: metav1.Now()}
	for _, list := range [][]corev1.Container{p.Spec.InitContainers, p.Spec.Containers} {
		for i := range list {
			u, ok := reported.Containers[list[i].Name]
			if !ok {
				continue
			}
			if at := metav1.NewTime(u.At); out.Timestamp.Before(&at) {
				out.Timestamp, out.Window = at, window(u)
			}
			out.Containers = append(out.Containers, metricsv1beta1.ContainerMetrics{Name: list[i].Name, Usage: resourceList(u)})
		}
	}
	return out
}

func selector(q registry.Query) labels.Selector {
	if q.Labels == nil {
		return labels.Everything()
	}
	return q.Labels
}

// each calls fn with the report of each node that answers, one at a time.
func each[T any](ctx context.Context, r *reader, nodes map[string]T, fn func(T, *resourcemetrics.Report)) {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(concurrency)
	for name, value := range nodes {
		group.Go(func() error {
			report, err := r.report(ctx, name)
			if err != nil {
				return nil // the node's condition says more
			}
			mu.Lock()
			defer mu.Unlock()
			fn(value, report)
			return nil
		})
	}
	_ = group.Wait() // no function returns an error
}

// report returns the usage of a node, which may be a few seconds old.
func (r *reader) report(ctx context.Context, node string) (*resourcemetrics.Report, error) {
	r.mu.Lock()
	one := r.reports[node]
	if one == nil {
		one = &report{}
		r.reports[node] = one
	}
	r.mu.Unlock()
	one.mu.Lock()
	defer one.mu.Unlock()
	if one.last != nil && time.Since(one.at) < maxAge {
		return one.last, nil
	}
	got, err := r.fetch(ctx, node)
	if err != nil {
		return nil, err
	}
	one.last, one.at = got, time.Now()
	time.AfterFunc(maxAge, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.reports[node] == one {
			delete(r.reports, node)
		}
	})
	return got, nil
}

func (r *reader) fetch(ctx context.Context, node string) (*resourcemetrics.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	address, err := r.Connect.Node(ctx, node)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.Scheme+"://"+address.Host+resourcemetrics.Path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := address.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("node %s: %s", node, resp.Status)
	}
	var out resourcemetrics.Report
	if err := jsonlimit.Read(resp.Body, maxReport, &out); err != nil {
		return nil, fmt.Errorf("read the usage of node %s: %w", node, err)
	}
	return &out, nil
}
