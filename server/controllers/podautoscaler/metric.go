package podautoscaler

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"skiff/server/controllers/reconcile/pods"
)

// proposal is the number of replicas that one metric asks for.
type proposal struct {
	replicas int32
	// metric describes the metric in events.
	metric string
	status autoscalingv2.MetricStatus
}

// metricError says why there is no proposal.
type metricError struct {
	// reason is that of the event and the condition. what describes the metric.
	reason, what string
	cause        error
}

func (e *metricError) Error() string {
	return fmt.Sprintf("failed to get %s value: %v", e.what, e.cause)
}

func (e *metricError) Unwrap() error { return e.cause }

// metric returns the proposal of one of the autoscaler's metrics.
func (r *run) metric(ctx context.Context, t *Target, selector labels.Selector, m *autoscalingv2.MetricSpec) (proposal, *metricError) {
	fail := func(reason, what string, err error) (proposal, *metricError) {
		if err == nil {
			return proposal{}, nil
		}
		return proposal{}, &metricError{reason, what, err}
	}
	var p proposal
	var err error
	switch m.Type {
	case autoscalingv2.ResourceMetricSourceType:
		var value autoscalingv2.MetricValueStatus
		if p, value, err = r.resource(ctx, t, selector, m.Resource.Name, "", m.Resource.Target); err != nil {
			return fail("FailedGetResourceMetric", string(m.Resource.Name)+" resource metric", err)
		}
		p.status.Resource = &autoscalingv2.ResourceMetricStatus{Name: m.Resource.Name, Current: value}
	case autoscalingv2.ContainerResourceMetricSourceType:
		c := m.ContainerResource
		var value autoscalingv2.MetricValueStatus
		if p, value, err = r.resource(ctx, t, selector, c.Name, c.Container, c.Target); err != nil {
			return fail("FailedGetContainerResourceMetric", c.Container+" container metric", err)
		}
		p.status.ContainerResource = &autoscalingv2.ContainerResourceMetricStatus{Name: c.Name, Container: c.Container, Current: value}
	case autoscalingv2.PodsMetricSourceType:
		if p, err = r.podsMetric(ctx, t, selector, m.Pods); err != nil {
			return fail("FailedGetPodsMetric", "pods metric", err)
		}
	case autoscalingv2.ObjectMetricSourceType:
		if p, err = r.objectMetric(ctx, t, selector, m.Object); err != nil {
			return fail("FailedGetObjectMetric", "object metric", err)
		}
	case autoscalingv2.ExternalMetricSourceType:
		if p, err = r.externalMetric(ctx, t, selector, m.External); err != nil {
			return fail("FailedGetExternalMetric", m.External.Metric.Name+" external metric", err)
		}
	default:
		return fail("InvalidMetricSourceType", "metric", fmt.Errorf("unknown metric source type %q", m.Type))
	}
	p.status.Type = m.Type
	return p, nil
}

// resource handles the usage of CPU or memory, of whole pods or of the container with that name.
func (r *run) resource(ctx context.Context, t *Target, selector labels.Selector, name corev1.ResourceName, container string, target autoscalingv2.MetricTarget) (proposal, autoscalingv2.MetricValueStatus, error) {
	what, metric := "usage", fmt.Sprintf("%s resource", name)
	if target.AverageValue == nil {
		what, metric = "utilization", fmt.Sprintf("%s resource utilization (percentage of request)", name)
		if container != "" {
			metric = fmt.Sprintf("%s container resource utilization (percentage of request)", name)
		}
	}
	fail := func(err error) (proposal, autoscalingv2.MetricValueStatus, error) {
		return proposal{}, autoscalingv2.MetricValueStatus{}, fmt.Errorf("failed to get %s %s: %w", name, what, err)
	}
	list, err := r.podUsage(ctx, selector)
	if err != nil {
		return fail(fmt.Errorf("unable to get metrics for resource %s: %w", name, err))
	}
	usage := resourceSamples(list, name, container)
	pods, err := r.targetPods(selector)
	if err != nil {
		return fail(err)
	}
	counted := group(pods, usage, name, r.clock.Now()).counted
	value := autoscalingv2.MetricValueStatus{AverageValue: new(*resource.NewMilliQuantity(counted.average(), formatOf(name)))}
	if target.AverageValue != nil {
		replicas, err := r.replicasFor(pods, usage, name, t.Scale.Spec.Replicas, average(target.AverageValue.MilliValue()))
		if err != nil {
			return fail(err)
		}
		return proposal{replicas: replicas, metric: metric}, value, nil
	}
	if target.AverageUtilization == nil {
		return proposal{}, value, errors.New("invalid resource metric source: neither an average utilization target nor an average value (usage) target was set")
	}
	requests, err := requestsOf(pods, container, name)
	if err != nil {
		return fail(err)
	}
	replicas, err := r.replicasFor(pods, usage, name, t.Scale.Spec.Replicas, utilization(requests, *target.AverageUtilization))
	if err != nil {
		return fail(err)
	}
	percent, err := counted.utilization(requests)
	if err != nil {
		return fail(err)
	}
	value.AverageUtilization = &percent
	return proposal{replicas: replicas, metric: metric}, value, nil
}

// podUsage returns how much CPU and memory the pods use. An autoscaler can have thousands of metrics, so this is only read
// once.
func (r *run) podUsage(ctx context.Context, selector labels.Selector) ([]metricsv1beta1.PodMetrics, error) {
	if r.usage == nil {
		list, err := r.Metrics.Usage(ctx, r.hpa.Namespace, selector)
		r.usage = func() ([]metricsv1beta1.PodMetrics, error) { return list, err }
	}
	return r.usage()
}

// formatOf returns the format in which the resource metrics API shows a resource.
func formatOf(name corev1.ResourceName) resource.Format {
	if name == corev1.ResourceMemory {
		return resource.BinarySI
	}
	return resource.DecimalSI
}

// targetPods returns the pods that match the target's selector, except for those that have ended. These are usually
// pods of jobs and tests with the labels of the application, and rarely have requests, without which upstream does
// not scale at all.
func (r *run) targetPods(selector labels.Selector) ([]*corev1.Pod, error) {
	list, err := r.pods.Pods(r.hpa.Namespace).List(selector)
	if err != nil {
		return nil, fmt.Errorf("unable to get pods while calculating replica count: %w", err)
	}
	if list = slices.DeleteFunc(list, pods.IsTerminal); len(list) == 0 {
		return nil, errors.New("no pods returned by selector while calculating replica count")
	}
	return list, nil
}

func (r *run) podsMetric(ctx context.Context, t *Target, selector labels.Selector, m *autoscalingv2.PodsMetricSource) (proposal, error) {
	chosen, err := metav1.LabelSelectorAsSelector(m.Metric.Selector)
	if err != nil {
		return proposal{}, err
	}
	usage, err := r.Metrics.Pods(ctx, r.hpa.Namespace, selector, m.Metric.Name, chosen)
	if err != nil {
		return proposal{}, fmt.Errorf("unable to get metric %s: %w", m.Metric.Name, err)
	}
	pods, err := r.targetPods(selector)
	if err != nil {
		return proposal{}, err
	}
	replicas, err := r.replicasFor(pods, usage, "", t.Scale.Spec.Replicas, average(m.Target.AverageValue.MilliValue()))
	if err != nil {
		return proposal{}, err
	}
	value := group(pods, usage, "", r.clock.Now()).counted.average()
	return proposal{replicas, "pods metric " + m.Metric.Name, autoscalingv2.MetricStatus{Pods: &autoscalingv2.PodsMetricStatus{
		Metric: m.Metric, Current: autoscalingv2.MetricValueStatus{AverageValue: milli(value)},
	}}}, nil
}

func (r *run) objectMetric(ctx context.Context, t *Target, selector labels.Selector, m *autoscalingv2.ObjectMetricSource) (proposal, error) {
	chosen, err := metav1.LabelSelectorAsSelector(m.Metric.Selector)
	if err != nil {
		return proposal{}, err
	}
	value, err := r.Metrics.Object(ctx, r.hpa.Namespace, m.DescribedObject, m.Metric.Name, chosen)
	if err != nil {
		return proposal{}, fmt.Errorf("unable to get metric %s on %s %s/%s: %w", m.Metric.Name, m.DescribedObject.Kind, r.hpa.Namespace, m.DescribedObject.Name, err)
	}
	replicas, current, err := r.total(t, selector, value, m.Target)
	if err != nil {
		return proposal{}, fmt.Errorf("invalid object metric source: %w", err)
	}
	return proposal{replicas, m.DescribedObject.Kind + " metric " + m.Metric.Name, autoscalingv2.MetricStatus{Object: &autoscalingv2.ObjectMetricStatus{
		DescribedObject: m.DescribedObject, Metric: m.Metric, Current: current,
	}}}, nil
}

func (r *run) externalMetric(ctx context.Context, t *Target, selector labels.Selector, m *autoscalingv2.ExternalMetricSource) (proposal, error) {
	chosen, err := metav1.LabelSelectorAsSelector(m.Metric.Selector)
	if err != nil {
		return proposal{}, err
	}
	value, err := r.Metrics.External(ctx, r.hpa.Namespace, m.Metric.Name, chosen)
	if err != nil {
		return proposal{}, fmt.Errorf("unable to get external metric %s/%s/%+v: %w", r.hpa.Namespace, m.Metric.Name, m.Metric.Selector, err)
	}
	replicas, current, err := r.total(t, selector, value, m.Target)
	if err != nil {
		return proposal{}, fmt.Errorf("invalid external metric source: %w", err)
	}
	return proposal{replicas, fmt.Sprintf("external metric %s(%+v)", m.Metric.Name, m.Metric.Selector), autoscalingv2.MetricStatus{External: &autoscalingv2.ExternalMetricStatus{
		Metric: m.Metric, Current: current,
	}}}, nil
}

// total compares a value that belongs to all pods together with a target for them, or for each of them.
func (r *run) total(t *Target, selector labels.Selector, value int64, target autoscalingv2.MetricTarget) (int32, autoscalingv2.MetricValueStatus, error) {
	tolerances := tolerancesOf(r.hpa)
	switch {
	case target.AverageValue != nil:
		replicas, each := t.Scale.Status.Replicas, float64(target.AverageValue.MilliValue())
		average := value
		if replicas > 0 {
			average = int64(math.Ceil(float64(value) / float64(replicas)))
		}
		if replicas == 0 || !tolerances.ignore(float64(value)/(each*float64(replicas))) {
			replicas = toInt32(math.Ceil(float64(value) / each))
		}
		return replicas, autoscalingv2.MetricValueStatus{AverageValue: milli(average)}, nil
	case target.Value != nil:
		ratio := float64(value) / float64(target.Value.MilliValue())
		current := autoscalingv2.MetricValueStatus{Value: milli(value)}
		if t.Scale.Spec.Replicas == 0 {
			return toInt32(math.Ceil(ratio)), current, nil
		}
		if tolerances.ignore(ratio) {
			return t.Scale.Spec.Replicas, current, nil
		}
		pods, err := r.targetPods(selector)
		if err != nil {
			return 0, current, err
		}
		return toInt32(math.Ceil(ratio * float64(countReady(pods)))), current, nil
	}
	return 0, autoscalingv2.MetricValueStatus{}, errors.New("neither a value target nor an average value target was set")
}

func countReady(pods []*corev1.Pod) (n int) {
	for _, p := range pods {
		for _, c := range p.Status.Conditions {
			if p.Status.Phase == corev1.PodRunning && c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue {
				n++
			}
		}
	}
	return n
}

func milli(value int64) *resource.Quantity {
	return resource.NewMilliQuantity(value, resource.DecimalSI)
}
