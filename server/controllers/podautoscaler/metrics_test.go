package podautoscaler

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// adapter answers requests like an adapter for custom and external metrics, by path and query.
type adapter map[string]string

func (a adapter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if body, ok := a[r.URL.RequestURI()]; ok {
		fmt.Fprint(w, body)
		return
	}
	w.WriteHeader(http.StatusNotFound)
	fmt.Fprint(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","message":"not found","code":404}`)
}

// TestAdapters checks the requests to the APIs for custom and external metrics, and what their answers mean.
func TestAdapters(t *testing.T) {
	const custom, external = "/apis/custom.metrics.k8s.io/v1beta2/namespaces/ns/", "/apis/external.metrics.k8s.io/v1beta1/namespaces/ns/"
	server := httptest.NewServer(adapter{
		"/apis/custom.metrics.k8s.io":   `{"versions":[{"groupVersion":"custom.metrics.k8s.io/v2","version":"v2"},{"groupVersion":"custom.metrics.k8s.io/v1beta2","version":"v1beta2"}]}`,
		"/apis/external.metrics.k8s.io": `{"versions":[{"groupVersion":"external.metrics.k8s.io/v1beta1","version":"v1beta1"}]}`,
		custom + "pods/%2A/requests?labelSelector=app%3Dweb&metricLabelSelector=verb%3DGET": `{"items":[
			{"describedObject":{"name":"a"},"value":"1500m","timestamp":"2000-01-01T00:00:00Z","windowSeconds":30},
			{"describedObject":{"name":"b"},"value":"2","timestamp":"2000-01-01T00:00:00Z"}]}`,
		custom + "ingresses.networking.k8s.io/web/requests": `{"items":[{"value":"7"}]}`,
		custom + "metrics/requests":                         `{"items":[{"value":"8"}]}`,
		custom + "services/web/two":                         `{"items":[{"value":"1"},{"value":"2"}]}`,
		external + "queue?labelSelector=name%3Djobs":        `{"items":[{"value":"3"},{"value":"4500m"}]}`,
		external + "huge":                                   `{"items":[{"value":"9223372036854775"},{"value":"9223372036854775"}]}`,
		external + "slow":                                   `{"items":[{"value":"1e-2147483600"}]}`,
		external + "many":                                   `{"items":[` + strings.Repeat("{},", maxObjects) + `{}]}`,
		external + "none":                                   `{"items":[]}`,
		external + "broken":                                 `<html>`,
		"/api/v1":                                           `{"resources":[{"name":"services","kind":"Service"},{"name":"services/status","kind":"Service"}]}`,
		"/apis/networking.k8s.io/v1":                        `{"resources":[{"name":"ingresses","kind":"Ingress"}]}`,
	})
	defer server.Close()
	m := NewConfig(kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})).Metrics
	ctx, selector := t.Context(), labels.SelectorFromSet

	pods, err := m.Pods(ctx, "ns", selector(labels.Set{"app": "web"}), "requests", selector(labels.Set{"verb": "GET"}))
	if err != nil || len(pods) != 2 || pods["a"].value != 1500 || pods["a"].window.Seconds() != 30 || pods["b"].value != 2000 || pods["b"].window != defaultWindow {
		t.Errorf("pods: %+v, %v", pods, err)
	}
	object := func(apiVersion, kind, metric string) func() (int64, error) {
		return func() (int64, error) {
			return m.Object(ctx, "ns", autoscalingv2.CrossVersionObjectReference{APIVersion: apiVersion, Kind: kind, Name: "web"}, metric, nil)
		}
	}
	outer := func(metric string, chosen labels.Set) func() (int64, error) {
		return func() (int64, error) { return m.External(ctx, "ns", metric, selector(chosen)) }
	}
	for name, c := range map[string]struct {
		read  func() (int64, error)
		value int64
		err   string
	}{
		"object":            {object("networking.k8s.io/v1", "Ingress", "requests"), 7000, ""},
		"namespace":         {object("v1", "Namespace", "requests"), 8000, ""},
		"two values":        {object("v1", "Service", "two"), 0, "returned 2 results when we asked for exactly one"},
		"unknown kind":      {object("v1", "Nonsense", "requests"), 0, `no matches for kind "Nonsense"`},
		"unknown metric":    {object("v1", "Service", "requests"), 0, "unable to fetch metrics from custom metrics API"},
		"external":          {outer("queue", labels.Set{"name": "jobs"}), 7500, ""},
		"sum too large":     {outer("huge", nil), 1<<63 - 1, ""},
		"no external value": {outer("none", nil), 0, "no metrics returned from external metrics API"},
		"not JSON":          {outer("broken", nil), 0, "invalid character"},
		"adapter's error":   {outer("missing", nil), 0, "unable to fetch metrics from external metrics API: not found"},
		"costly number":     {outer("slow", nil), 0, "1e-2147483600"},
		"too many values":   {outer("many", nil), 0, "more than 100000 objects"},
	} {
		value, err := c.read()
		if value != c.value || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %d, %v, want %d, %q", name, value, err, c.value, c.err)
		}
	}
}
