package aggregator_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/server/controllers/podautoscaler"
	"skiff/server/controllers/reconcile"
)

func autoscaler(c *cluster) reconcile.Controller {
	return podautoscaler.New(c.client, c.informers, &record.FakeRecorder{}, clock.RealClock{}, podautoscaler.NewConfig(c.client))
}

// autoscale creates a deployment with a ready pod, and an autoscaler for one metric.
func (c *cluster) autoscale(metric string) {
	const pod = `metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: c, image: i, resources: {requests: {cpu: 100m}}}]}`
	c.create("/apis/apps/v1/namespaces/shop/deployments", `{metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: {`+pod+`}}}`)
	c.patch("/apis/apps/v1/namespaces/shop/deployments/web/status", `{status: {replicas: 1}}`)
	c.create("/api/v1/namespaces/shop/pods", `{`+pod+`}`)
	c.patch("/api/v1/namespaces/shop/pods/web/status", `{status: {phase: Running, startTime: "1999-01-01T00:00:00Z",
  conditions: [{type: Ready, status: "True", lastTransitionTime: "1999-01-01T00:00:00Z"}]}}`)
	c.create("/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers",
		`{metadata: {name: web}, spec: {maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, metrics: [`+metric+`]}}`)
}

// scaled describes the deployment and its autoscaler.
func (c *cluster) scaled() string {
	d := must(c.client.AppsV1().Deployments("shop").Get(c.Context(), "web", metav1.GetOptions{}))
	hpa := must(c.client.AutoscalingV2().HorizontalPodAutoscalers("shop").Get(c.Context(), "web", metav1.GetOptions{}))
	return fmt.Sprintf("%d replicas, %v", *d.Spec.Replicas, hpa.Status.Conditions)
}

// TestAutoscaler scales a deployment by metrics of aggregated servers. Each metric is three times its
// target.
func TestAutoscaler(t *testing.T) {
	const (
		pods   = `{type: Pods, pods: {metric: {name: requests}, target: {type: AverageValue, averageValue: "10"}}}`
		ofPods = `{"items":[{"describedObject":{"name":"web"},"timestamp":"2000-01-01T00:00:00Z","value":"30"}]}`
		custom = "no custom metrics API (custom.metrics.k8s.io) registered"
	)
	for name, tc := range map[string]struct{ metric, groupVersion, path, answer, without string }{
		"pods":            {pods, "custom.metrics.k8s.io/v1beta2", "pods/*/requests", ofPods, custom},
		"pods in v1beta1": {pods, "custom.metrics.k8s.io/v1beta1", "pods/*/requests", ofPods, custom},
		"object": {
			`{type: Object, object: {describedObject: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: web}, metric: {name: requests}, target: {type: Value, value: "10"}}}`,
			"custom.metrics.k8s.io/v1beta2", "ingresses.networking.k8s.io/web/requests", `{"items":[{"value":"30"}]}`, custom,
		},
		"external": {
			`{type: External, external: {metric: {name: queue}, target: {type: AverageValue, averageValue: "10"}}}`,
			"external.metrics.k8s.io/v1beta1", "queue", `{"items":[{"value":"12"},{"value":"18"}]}`, "no external metrics API (external.metrics.k8s.io) registered",
		},
		"metrics-server": {
			`{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}`, "metrics.k8s.io/v1beta1", "pods",
			`{"items":[{"metadata":{"name":"web"},"timestamp":"2000-01-01T00:00:00Z","window":"15s","containers":[{"name":"c","usage":{"cpu":"150m"}}]}]}`,
			"no metrics returned from resource metrics API", // the built-in API has no nodes here
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.autoscale(tc.metric)
				c.expect(c.scaled(), "1 replicas", tc.without)

				mux := http.NewServeMux()
				mux.Handle("GET /apis/"+tc.groupVersion+"/namespaces/shop/"+tc.path, answer(tc.answer))
				stop := c.install(tc.groupVersion, "adapter", "", mux)
				c.pass(16 * time.Second)
				c.expect(c.scaled(), "3 replicas", "ValidMetricFound")

				stop()
				c.pass(time.Minute)
				c.expect(c.scaled(), "3 replicas", "the server is currently unable to handle the request")

				c.write("DELETE", apiServicesPath+"?labelSelector=!kube-aggregator.kubernetes.io/automanaged", "{}", "application/json")
				c.pass(16 * time.Second)
				c.expect(c.scaled(), "3 replicas", tc.without)
			}, autoscaler)
		})
	}
}
