package reconcile_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

// run runs a controller for an hour against an API with one ConfigMap.
func run(t *testing.T, log *strings.Builder, f reconcile.Func) {
	synctest.Test(t, func(t *testing.T) {
		e := controllertest.NewEnv(t)
		ctx, cancel := context.WithCancel(t.Context())
		_, err := e.Client.CoreV1().ConfigMaps("ns").Create(ctx, &corev1.ConfigMap{Name: "a"}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		cfg := reconcile.Config{
			Logger:         slog.New(slog.NewTextHandler(log, nil)),
			StartInformers: e.Informers.Start,
		}
		go func() {
			done <- reconcile.Run(ctx, cfg, []reconcile.Controller{{
				Name: "test", Reconciler: f,
				Sources: []reconcile.Source{reconcile.For(e.Informers.ConfigMaps().Informer())},
			}})
		}()
		time.Sleep(time.Hour)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		e.Informers.Shutdown()
	})
}

func TestRunReconcilesWhatIsThere(t *testing.T) {
	var n atomic.Int32
	run(t, &strings.Builder{}, func(_ context.Context, key string) (reconcile.Result, error) {
		n.Add(1)
		if key != "ns/a" {
			t.Errorf("key %q", key)
		}
		return reconcile.Result{}, nil
	})
	if n.Load() != 1 {
		t.Errorf("reconciled %d times, want once", n.Load())
	}
}

func TestRunRequeues(t *testing.T) {
	var n atomic.Int32
	run(t, &strings.Builder{}, func(context.Context, string) (reconcile.Result, error) {
		n.Add(1)
		return reconcile.Result{RequeueAfter: 7 * time.Minute}, nil
	})
	if n.Load() != 9 { // at 0, 7, …, 56 minutes
		t.Errorf("reconciled %d times, want 9", n.Load())
	}
}

func TestConflictsAreQuiet(t *testing.T) {
	var log strings.Builder
	n := 0
	run(t, &log, func(context.Context, string) (reconcile.Result, error) {
		if n++; n < 4 {
			return reconcile.Result{}, apierrors.NewConflict(schema.GroupResource{}, "a", errors.New("stale"))
		}
		return reconcile.Result{}, nil
	})
	if n != 4 || log.Len() > 0 {
		t.Errorf("%d tries, logged %q", n, log.String())
	}
}

func TestRejectionsAreLoggedOnce(t *testing.T) {
	var log strings.Builder
	run(t, &log, func(context.Context, string) (reconcile.Result, error) {
		return reconcile.Result{}, apierrors.NewForbidden(schema.GroupResource{}, "a", errors.New("exceeded quota"))
	})
	if strings.Count(log.String(), "exceeded quota") != 1 {
		t.Errorf("logged:\n%s", &log)
	}
}

func TestPanicsAreRetriedAndLogged(t *testing.T) {
	var log strings.Builder
	n := 0
	run(t, &log, func(context.Context, string) (reconcile.Result, error) {
		if n++; n == 1 {
			panic("broken object")
		}
		return reconcile.Result{}, nil
	})
	if n != 2 || !strings.Contains(log.String(), "broken object") {
		t.Errorf("%d tries, logged %q", n, log.String())
	}
}

func TestRunRefusesAControllerWithoutAName(t *testing.T) {
	if err := reconcile.Run(t.Context(), reconcile.Config{}, []reconcile.Controller{{}}); err == nil {
		t.Error("no error")
	}
}
