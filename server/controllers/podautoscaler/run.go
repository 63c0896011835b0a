package podautoscaler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
	"k8s.io/utils/ptr"
)

// run is one look at an autoscaler. It changes the status of hpa, which the caller writes.
type run struct {
	*reconciler
	hpa     *autoscalingv2.HorizontalPodAutoscaler
	history *history
	key     string
	// usage returns the result of podUsage, nil before its first call.
	usage func() ([]metricsv1beta1.PodMetrics, error)
}

// scale compares the metrics with their targets, and changes the number of replicas.
func (r *run) scale(ctx context.Context) {
	target, err := r.Scales.Get(ctx, r.hpa.Namespace, r.hpa.Spec.ScaleTargetRef)
	if err != nil {
		r.warn("FailedGetScale", err.Error())
		r.setCondition(autoscalingv2.AbleToScale, false, "FailedGetScale", fmt.Sprintf("the HPA controller was unable to get the target's current scale: %v", err))
		return
	}
	r.setCondition(autoscalingv2.AbleToScale, true, "SucceededGetScale", "the HPA controller was able to get the target's current scale")
	current := target.Scale.Spec.Replicas
	r.history.begin(r.clock.Now(), current)
	desired, reason, statuses, ok := r.desired(ctx, target)
	if !ok {
		r.setStatus(current, r.hpa.Status.DesiredReplicas, statuses)
		return
	}
	if desired == current {
		r.setStatus(current, current, statuses)
		return
	}
	if err := r.Scales.Update(ctx, target, desired); err != nil {
		r.warn("FailedRescale", fmt.Sprintf("New size: %d; reason: %s; error: %v", desired, reason, err))
		r.setCondition(autoscalingv2.AbleToScale, false, "FailedUpdateScale", fmt.Sprintf("the HPA controller was unable to update the target scale: %v", err))
		r.setStatus(current, r.hpa.Status.DesiredReplicas, statuses)
		return
	}
	r.setCondition(autoscalingv2.AbleToScale, true, "SucceededRescale", fmt.Sprintf("the HPA controller was able to update the target scale to %d", desired))
	r.events.Event(r.hpa, corev1.EventTypeNormal, "SuccessfulRescale", fmt.Sprintf("New size: %d; reason: %s", desired, reason))
	r.history.scaled(r.clock.Now(), current, desired)
	if desired == 0 {
		r.setCondition(autoscalingv2.ScaledToZero, true, "ScaledToZero", "the HPA controller scaled the workload to zero")
	} else {
		r.setCondition(autoscalingv2.ScaledToZero, false, "NotScaledToZero", "the HPA controller did not scale the workload to zero")
	}
	r.setStatus(current, desired, statuses)
	r.hpa.Status.LastScaleTime = new(metav1.NewTime(r.clock.Now()))
}

// desired returns the number of replicas that the target should have, and why. ok is false if that is
// unknown.
func (r *run) desired(ctx context.Context, t *Target) (desired int32, reason string, statuses []autoscalingv2.MetricStatus, ok bool) {
	current, lowest := t.Scale.Spec.Replicas, ptr.Deref(r.hpa.Spec.MinReplicas, 1)
	fromZero := current == 0 && r.scaledToZero()
	switch {
	case current == 0 && !(fromZero && (lowest != 0 || r.hasOuterMetrics())):
		// Somebody has turned the workload off.
		r.setCondition(autoscalingv2.ScalingActive, false, "ScalingDisabled", "scaling is disabled since the replica count of the target is zero")
		return 0, "", nil, true
	case current > r.hpa.Spec.MaxReplicas:
		return r.hpa.Spec.MaxReplicas, "Current number of replicas above Spec.MaxReplicas", nil, true
	case current < lowest && !fromZero:
		return lowest, "Current number of replicas below Spec.MinReplicas", nil, true
	}
	p, statuses, err := r.propose(ctx, t)
	if err != nil {
		r.warn("FailedComputeMetricsReplicas", err.Error())
		return 0, "", statuses, false
	}
	switch {
	case p.replicas > current:
		reason = p.metric + " above target"
	case p.replicas < current:
		reason = "All metrics below target"
	}
	desired = r.limit(current, p.replicas, lowest)
	if fromZero && desired < lowest {
		desired = lowest
		reason = cmp.Or(reason, "Current number of replicas below Spec.MinReplicas")
	}
	return desired, reason, statuses, true
}

// propose returns the highest proposal of all metrics. If one of them is not available, it does not scale
// down.
func (r *run) propose(ctx context.Context, t *Target) (best proposal, statuses []autoscalingv2.MetricStatus, err error) {
	selector, err := r.selector(t)
	if err != nil {
		return best, nil, err
	}
	specs := r.hpa.Spec.Metrics
	statuses = make([]autoscalingv2.MetricStatus, len(specs))
	var first *metricError
	failed := 0
	for i := range specs {
		p, err := r.metric(ctx, t, selector, &specs[i])
		if err != nil {
			r.warn(err.reason, err.cause.Error())
			if failed++; first == nil {
				first = err
			}
			continue
		}
		statuses[i] = p.status
		if best.metric == "" || p.replicas > best.replicas {
			best = p
		}
	}
	if failed == len(specs) || failed > 0 && best.replicas < t.Scale.Spec.Replicas {
		r.setCondition(autoscalingv2.ScalingActive, false, first.reason, fmt.Sprintf("the HPA was unable to compute the replica count: %v", first.cause))
		return best, statuses, fmt.Errorf("invalid metrics (%d invalid out of %d), first error is: %w", failed, len(specs), first)
	}
	r.setCondition(autoscalingv2.ScalingActive, true, "ValidMetricFound", "the HPA was able to successfully calculate a replica count from "+best.metric)
	return best, statuses, nil
}

// selector returns the selector of the target's pods. No other autoscaler may select them.
func (r *run) selector(t *Target) (labels.Selector, error) {
	invalid := func(event, condition, eventText, text string) error {
		r.warn(event, eventText)
		r.setCondition(autoscalingv2.ScalingActive, false, condition, text)
		return errors.New(eventText)
	}
	if t.Scale.Status.Selector == "" {
		return nil, invalid("SelectorRequired", "InvalidSelector", "selector is required", "the HPA target's scale is missing a selector")
	}
	selector, err := labels.Parse(t.Scale.Status.Selector)
	if err != nil {
		text := fmt.Sprintf("couldn't convert selector into a corresponding internal selector object: %v", err)
		return nil, invalid("InvalidSelector", "InvalidSelector", text, text)
	}
	rivals, err := r.rivals(r.key, selector, r.hpa.Namespace)
	if err != nil {
		return nil, err
	}
	if len(rivals) > 1 {
		text := fmt.Sprintf("pods by selector %v are controlled by more than one HPA (e.g. %v)", selector, rivals)
		return nil, invalid("AmbiguousSelector", "AmbiguousSelector", text, text)
	}
	return selector, nil
}

// hasOuterMetrics reports whether there are metrics that do not depend on running pods.
func (r *run) hasOuterMetrics() bool {
	return slices.ContainsFunc(r.hpa.Spec.Metrics, func(m autoscalingv2.MetricSpec) bool {
		return m.Type == autoscalingv2.ObjectMetricSourceType || m.Type == autoscalingv2.ExternalMetricSourceType
	})
}

// scaledToZero reports whether the autoscaler, and not a user, has set the number of replicas to zero.
func (r *run) scaledToZero() bool {
	return slices.ContainsFunc(r.hpa.Status.Conditions, func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool {
		return c.Type == autoscalingv2.ScaledToZero && c.Status == corev1.ConditionTrue
	})
}

func (r *run) warn(reason, message string) {
	r.events.Event(r.hpa, corev1.EventTypeWarning, reason, message)
}

func (r *run) setStatus(current, desired int32, metrics []autoscalingv2.MetricStatus) {
	s := &r.hpa.Status
	s.CurrentReplicas, s.DesiredReplicas, s.CurrentMetrics = current, desired, metrics
	s.ObservedGeneration = new(r.hpa.Generation)
}

func (r *run) setCondition(kind autoscalingv2.HorizontalPodAutoscalerConditionType, value bool, reason, message string) {
	status := corev1.ConditionFalse
	if value {
		status = corev1.ConditionTrue
	}
	list := &r.hpa.Status.Conditions
	i := slices.IndexFunc(*list, func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool { return c.Type == kind })
	if i < 0 {
		*list = append(*list, autoscalingv2.HorizontalPodAutoscalerCondition{Type: kind})
		i = len(*list) - 1
	}
	c := &(*list)[i]
	if c.Status != status {
		c.LastTransitionTime = metav1.NewTime(r.clock.Now())
	}
	c.Status, c.Reason, c.Message = status, reason, message
}
