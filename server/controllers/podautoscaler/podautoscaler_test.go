package podautoscaler

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	fakes := e // they stand for other APIs, so the controller's role does not apply
	fakes.Client = kubernetes.NewForConfigOrDie(e.API.Config())
	cfg := Config{Scales: deploymentScales{fakes.Client}, Metrics: annotationMetrics{fakes}}
	return []reconcile.Controller{New(e.Client, e.Informers, e.Events, e.Clock, cfg)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

// deploymentScales reads and changes the scale in Deployments.
type deploymentScales struct{ client kubernetes.Interface }

func (d deploymentScales) Get(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference) (*Target, error) {
	found, err := d.client.AppsV1().Deployments(namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	selector, err := metav1.LabelSelectorAsSelector(found.Spec.Selector)
	return &Target{Scale: &autoscalingv1.Scale{
		ObjectMeta: found.ObjectMeta, Spec: autoscalingv1.ScaleSpec{Replicas: *found.Spec.Replicas},
		Status: autoscalingv1.ScaleStatus{Replicas: found.Status.Replicas, Selector: selector.String()},
	}}, err
}

func (d deploymentScales) Update(ctx context.Context, t *Target, replicas int32) error {
	patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, replicas)
	_, err := d.client.AppsV1().Deployments(t.Scale.Namespace).Patch(ctx, t.Scale.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// annotationMetrics reads the values of metrics from the annotations of the pods, those of external
// metrics from the ConfigMap external.
type annotationMetrics struct{ e controllertest.Env }

func (a annotationMetrics) Usage(ctx context.Context, namespace string, pods labels.Selector) ([]metricsv1beta1.PodMetrics, error) {
	values, err := a.Pods(ctx, namespace, pods, "cpu", nil)
	var out []metricsv1beta1.PodMetrics
	for name, s := range values {
		out = append(out, metricsv1beta1.PodMetrics{
			Name: name, Timestamp: metav1.NewTime(s.at),
			Containers: []metricsv1beta1.ContainerMetrics{{Name: "main", Usage: corev1.ResourceList{corev1.ResourceCPU: *resource.NewMilliQuantity(s.value, resource.DecimalSI)}}},
		})
	}
	return out, err
}

func (a annotationMetrics) Pods(ctx context.Context, namespace string, pods labels.Selector, metric string, _ labels.Selector) (samples, error) {
	list, err := a.e.Client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: pods.String()})
	if err != nil {
		return nil, err
	}
	out := samples{}
	for _, p := range list.Items {
		if text := p.Annotations[metric]; text != "" {
			q := resource.MustParse(text)
			out[p.Name] = sample{value: q.MilliValue(), at: a.e.Clock.Now()}
		}
	}
	if len(out) == 0 {
		return nil, errors.New("no metrics returned")
	}
	return out, nil
}

func (a annotationMetrics) Object(ctx context.Context, namespace string, ref autoscalingv2.CrossVersionObjectReference, metric string, _ labels.Selector) (int64, error) {
	return a.External(ctx, namespace, ref.Name+"-"+metric, nil)
}

func (a annotationMetrics) External(ctx context.Context, namespace, metric string, _ labels.Selector) (int64, error) {
	found, err := a.e.Client.CoreV1().ConfigMaps(namespace).Get(ctx, "external", metav1.GetOptions{})
	if err != nil {
		return 0, err
	}
	q, err := resource.ParseQuantity(found.Data[metric])
	return q.MilliValue(), err
}

// countedMetrics counts how often the usage of pods is read.
type countedMetrics struct {
	Metrics
	reads int
}

func (c *countedMetrics) Usage(context.Context, string, labels.Selector) ([]metricsv1beta1.PodMetrics, error) {
	c.reads++
	return nil, errors.New("no metrics returned")
}

// TestManyMetrics checks that an autoscaler with many metrics does not read the usage of its pods for each of them.
func TestManyMetrics(t *testing.T) {
	metrics := &countedMetrics{}
	r := run{reconciler: &reconciler{Metrics: metrics}, hpa: &autoscalingv2.HorizontalPodAutoscaler{}}
	for range 1000 {
		if _, _, err := r.resource(t.Context(), nil, labels.Everything(), corev1.ResourceCPU, "", autoscalingv2.MetricTarget{}); err == nil {
			t.Fatal("no error")
		}
	}
	if metrics.reads != 1 {
		t.Errorf("%d reads", metrics.reads)
	}
}

// TestPolicies checks the limits of scaling policies in time.
func TestPolicies(t *testing.T) {
	rules := func(text string) *autoscalingv2.HPAScalingRules {
		r := &autoscalingv2.HPAScalingRules{}
		if err := json.Unmarshal([]byte(text), r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	now := metav1.Now().Time
	var h history
	h.scaled(now.Add(-50*1e9), 10, 14)
	h.scaled(now.Add(-10*1e9), 14, 13)
	for _, c := range []struct {
		rules    string
		up, down int32
	}{
		{`{"policies":[{"type":"Pods","value":5,"periodSeconds":60}]}`, 15, 5},
		{`{"policies":[{"type":"Pods","value":5,"periodSeconds":30}]}`, 19, 9},
		{`{"policies":[{"type":"Percent","value":25,"periodSeconds":60}]}`, 13, 7},
		{`{"policies":[{"type":"Pods","value":5,"periodSeconds":60},{"type":"Percent","value":100,"periodSeconds":60}]}`, 20, 0},
		{`{"selectPolicy":"Min","policies":[{"type":"Pods","value":5,"periodSeconds":60},{"type":"Percent","value":100,"periodSeconds":60}]}`, 15, 5},
		{`{"selectPolicy":"Disabled","policies":[{"type":"Pods","value":5,"periodSeconds":60}]}`, 13, 13},
	} {
		if up, down := h.upLimit(now, 13, rules(c.rules)), h.downLimit(now, 13, rules(c.rules)); up != c.up || down != c.down {
			t.Errorf("%s: from %d to %d, want %d to %d", c.rules, down, up, c.down, c.up)
		}
	}
}
