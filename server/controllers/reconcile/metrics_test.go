package reconcile_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"skiff/server/controllers/reconcile"
)

// TestMetrics runs a controller with one worker and three keys that take ten seconds each. One of
// them fails once.
func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		metrics, err := reconcile.NewMetrics(registry)
		if err != nil {
			t.Fatal(err)
		}
		failed := false
		loop := reconcile.Controller{
			Name: "test", Keys: []string{"a", "b", "c"},
			Reconciler: reconcile.Func(func(_ context.Context, key string) (reconcile.Result, error) {
				time.Sleep(10 * time.Second)
				if key == "a" && !failed {
					failed = true
					return reconcile.Result{}, errors.New("once")
				}
				return reconcile.Result{}, nil
			}),
		}
		check := func(when string, want ...string) {
			t.Helper()
			rec := httptest.NewRecorder()
			promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(rec, httptest.NewRequest("GET", "/", nil))
			for _, line := range want {
				if !strings.Contains(rec.Body.String(), "\n"+line+"\n") {
					t.Errorf("%s: missing %s in\n%s", when, line, rec.Body)
				}
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			ended <- reconcile.Run(ctx, reconcile.Config{Logger: slog.New(slog.DiscardHandler), Metrics: metrics}, []reconcile.Controller{loop})
		}()
		synctest.Sleep(14 * time.Second)
		check("while b is processed",
			`workqueue_depth{name="test"} 2`, // c, and a again
			`workqueue_adds_total{name="test"} 4`,
			`workqueue_retries_total{name="test"} 1`,
			`workqueue_unfinished_work_seconds{name="test"} 4`,
			`workqueue_longest_running_processor_seconds{name="test"} 4`,
			`workqueue_work_duration_seconds_count{name="test"} 1`,
			`skiff_controller_reconciles_total{controller="test",result="error"} 1`,
		)
		synctest.Sleep(time.Minute)
		check("after all keys were processed",
			`workqueue_depth{name="test"} 0`,
			`workqueue_unfinished_work_seconds{name="test"} 0`,
			`workqueue_work_duration_seconds_sum{name="test"} 40`,
			`workqueue_work_duration_seconds_bucket{name="test",le="1"} 0`,
			`workqueue_work_duration_seconds_bucket{name="test",le="10"} 4`,
			`workqueue_queue_duration_seconds_sum{name="test"} 49.995`, // 0, 10, 20, and 19.995 after the backoff
			`skiff_controller_reconciles_total{controller="test",result="ok"} 3`,
		)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		// A later Run, for example after regaining leadership, starts with new counters.
		ctx, cancel = context.WithCancel(t.Context())
		go func() {
			ended <- reconcile.Run(ctx, reconcile.Config{Metrics: metrics}, []reconcile.Controller{loop})
		}()
		synctest.Wait()
		check("in a later run", `workqueue_adds_total{name="test"} 3`, `skiff_controller_reconciles_total{controller="test",result="error"} 0`)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
