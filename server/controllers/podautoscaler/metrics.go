package podautoscaler

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	externalv1beta1 "k8s.io/metrics/pkg/apis/external_metrics/v1beta1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"skiff/internal/kube/quantity"
)

// Metrics provides the current values of metrics, in thousandths.
type Metrics interface {
	// Usage returns how much CPU and memory the selected pods use.
	Usage(ctx context.Context, namespace string, pods labels.Selector) ([]metricsv1beta1.PodMetrics, error)
	// Pods returns a custom metric of the selected pods.
	Pods(ctx context.Context, namespace string, pods labels.Selector, metric string, chosen labels.Selector) (samples, error)
	// Object returns a custom metric of an object.
	Object(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference, metric string, chosen labels.Selector) (int64, error)
	// External returns the sum of the chosen values of an external metric.
	External(ctx context.Context, namespace, metric string, chosen labels.Selector) (int64, error)
}

// defaultWindow is the window of custom metrics that report none.
const defaultWindow = time.Minute

// apiMetrics reads metrics from the APIs metrics.k8s.io, custom.metrics.k8s.io and external.metrics.k8s.io. The
// last two exist only if somebody has installed an adapter for them.
type apiMetrics struct {
	client rest.Interface
	scales *apiScales
}

const (
	// fetchTimeout keeps an adapter that hangs from delaying the other autoscalers.
	fetchTimeout = 10 * time.Second
	// maxObjects limits the JSON objects in an answer. It is enough for 10,000 pods.
	maxObjects = 100_000
)

// fetch reads a list of metrics. path begins with the API group.
func fetch[T any](ctx context.Context, client rest.Interface, path []string, params map[string]labels.Selector, out *T) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req := client.Get().AbsPath(append([]string{"/apis"}, path...)...).SetHeader("Accept", "application/json")
	for name, selector := range params {
		if selector != nil && !selector.Empty() {
			req.Param(name, selector.String())
		}
	}
	result := req.Do(ctx)
	data, err := result.Raw()
	if err != nil {
		return result.Error() // has the adapter's message
	}
	// The answer comes from a pod, and a few bytes of JSON can take hundreds in memory.
	if bytes.Count(data, []byte("{")) > maxObjects {
		return fmt.Errorf("the answer has more than %d objects", maxObjects)
	}
	return quantity.UnmarshalJSON(data, out)
}

// version returns the first of the known versions that an API group has, in the group's order of
// preference.
func (m *apiMetrics) version(ctx context.Context, api, group string, known ...string) (string, error) {
	var doc metav1.APIGroup
	err := fetch(ctx, m.client, []string{group}, nil, &doc)
	if err != nil && !apierrors.IsNotFound(err) {
		return "", err
	}
	for _, v := range doc.Versions {
		if slices.Contains(known, v.Version) {
			return v.GroupVersion, nil
		}
	}
	return "", fmt.Errorf("no %s API (%s) registered", api, group)
}

// Usage implements Metrics.
func (m *apiMetrics) Usage(ctx context.Context, namespace string, pods labels.Selector) ([]metricsv1beta1.PodMetrics, error) {
	var list metricsv1beta1.PodMetricsList
	path := []string{metricsv1beta1.SchemeGroupVersion.String(), "namespaces", namespace, "pods"}
	if err := fetch(ctx, m.client, path, map[string]labels.Selector{"labelSelector": pods}, &list); err != nil {
		return nil, fmt.Errorf("unable to fetch metrics from resource metrics API: %w", err)
	}
	if len(list.Items) == 0 {
		return nil, errors.New("no metrics returned from resource metrics API")
	}
	return list.Items, nil
}

// resourceSamples returns the usage of CPU or memory by pods, or by one of their containers.
func resourceSamples(pods []metricsv1beta1.PodMetrics, name corev1.ResourceName, container string) samples {
	out := samples{}
	for i := range pods {
		p := &pods[i]
		if value, ok := usageOf(p, name, container); ok {
			out[p.Name] = sample{value, p.Timestamp.Time, p.Window.Duration}
		}
	}
	return out
}

// usageOf returns the usage of a pod or one of its containers. It is unknown if a value is missing.
func usageOf(p *metricsv1beta1.PodMetrics, name corev1.ResourceName, container string) (total int64, ok bool) {
	for _, c := range p.Containers {
		if container != "" && c.Name != container {
			continue
		}
		q, known := c.Usage[name]
		if !known {
			return 0, false
		}
		total, ok = total+q.MilliValue(), true
	}
	return total, ok
}

// customValue is a MetricValue of either version of custom.metrics.k8s.io. Many adapters only have
// v1beta1, in which the window has another name.
type customValue struct {
	DescribedObject struct {
		Name string `json:"name"`
	} `json:"describedObject"`
	Timestamp     metav1.Time       `json:"timestamp"`
	Window        *int64            `json:"window"`
	WindowSeconds *int64            `json:"windowSeconds"`
	Value         resource.Quantity `json:"value"`
}

// custom reads custom metrics. path follows the namespace.
func (m *apiMetrics) custom(ctx context.Context, namespace string, path []string, params map[string]labels.Selector) ([]customValue, error) {
	var list struct {
		Items []customValue `json:"items"`
	}
	gv, err := m.version(ctx, "custom metrics", "custom.metrics.k8s.io", "v1beta2", "v1beta1")
	if err == nil {
		err = fetch(ctx, m.client, append([]string{gv, "namespaces", namespace}, path...), params, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("unable to fetch metrics from custom metrics API: %w", err)
	}
	return list.Items, nil
}

// Pods implements Metrics.
func (m *apiMetrics) Pods(ctx context.Context, namespace string, pods labels.Selector, metric string, chosen labels.Selector) (samples, error) {
	values, err := m.custom(ctx, namespace, []string{"pods", "*", metric}, map[string]labels.Selector{"labelSelector": pods, "metricLabelSelector": chosen})
	if err != nil {
		return nil, err
	}
	if len(values) == 0 {
		return nil, errors.New("no metrics returned from custom metrics API")
	}
	out := samples{}
	for i := range values {
		v := &values[i]
		window := defaultWindow
		if seconds := cmp.Or(v.WindowSeconds, v.Window); seconds != nil {
			window = time.Duration(*seconds) * time.Second
		}
		out[v.DescribedObject.Name] = sample{v.Value.MilliValue(), v.Timestamp.Time, window}
	}
	return out, nil
}

// Object implements Metrics. The reference never leaves the namespace: of a Namespace, the name does not
// count.
func (m *apiMetrics) Object(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference, metric string, chosen labels.Selector) (int64, error) {
	kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
	path := []string{"metrics", metric}
	if kind.Kind != "Namespace" || kind.Group != "" {
		gvr, err := m.scales.resourceOf(ctx, kind)
		if err != nil {
			return 0, fmt.Errorf("unable to fetch metrics from custom metrics API: %w", err)
		}
		path = []string{gvr.GroupResource().String(), ref.Name, metric}
	}
	values, err := m.custom(ctx, namespace, path, map[string]labels.Selector{"metricLabelSelector": chosen})
	if err != nil {
		return 0, err
	}
	if len(values) != 1 {
		return 0, fmt.Errorf("unable to fetch metrics from custom metrics API: the custom metrics API server returned %d results when we asked for exactly one", len(values))
	}
	return values[0].Value.MilliValue(), nil
}

// External implements Metrics.
func (m *apiMetrics) External(ctx context.Context, namespace, metric string, chosen labels.Selector) (int64, error) {
	var list externalv1beta1.ExternalMetricValueList
	gv, err := m.version(ctx, "external metrics", externalv1beta1.GroupName, "v1beta1")
	if err == nil {
		err = fetch(ctx, m.client, []string{gv, "namespaces", namespace, metric}, map[string]labels.Selector{"labelSelector": chosen}, &list)
	}
	if err != nil {
		return 0, fmt.Errorf("unable to fetch metrics from external metrics API: %w", err)
	}
	if len(list.Items) == 0 {
		return 0, errors.New("no metrics returned from external metrics API")
	}
	sum := int64(0)
	for i := range list.Items {
		value := list.Items[i].Value.MilliValue()
		if value > 0 && sum > math.MaxInt64-value {
			return math.MaxInt64, nil
		}
		sum += value
	}
	return sum, nil
}
