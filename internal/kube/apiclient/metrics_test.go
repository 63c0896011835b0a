package apiclient_test

import (
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/internal/metric/metrictest"
)

func TestMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(apiclient.Metrics())
	before := metrictest.Values(t, registry) // they are the process's
	c := kubernetes.NewForConfigOrDie(apiclient.InProcess(http.NotFoundHandler(), &user.DefaultInfo{Name: "me"}))
	for range 3 {
		if _, err := c.Discovery().ServerVersion(); err == nil {
			t.Fatal("the server returned a version")
		}
	}
	got := metrictest.Values(t, registry)
	for _, name := range []string{"rest_client_requests_total 404 skiff GET", "rest_client_request_duration_seconds skiff GET"} {
		if n := got[name] - before[name]; n != 3 {
			t.Errorf("%s has grown by %v, want 3 (all: %v)", name, n, got)
		}
	}
}
