package garbagecollector_test

import (
	"log/slog"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"skiff/server/controllers/garbagecollector"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{garbagecollector.New(garbagecollector.Config{
		Discovery: e.Client.Discovery(), Metadata: e.Metadata, Events: e.Events, Clock: e.Clock, Logger: slog.New(slog.DiscardHandler),
		Shared: map[schema.GroupVersionResource]cache.SharedIndexInformer{
			corev1.SchemeGroupVersion.WithResource("pods"):        e.Informers.Pods().Informer(),
			appsv1.SchemeGroupVersion.WithResource("replicasets"): e.Informers.ReplicaSets().Informer(),
		},
	})}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
