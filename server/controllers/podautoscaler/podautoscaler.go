// Package podautoscaler changes the number of replicas of workloads, so that their metrics approach the
// targets of HorizontalPodAutoscalers. While there is none, it does nothing.
//
//	metrics ──► usage (metrics.go) ──► proposal (replicas.go) ──► stabilized, limited (behavior.go) ──► scale
package podautoscaler

import (
	"context"
	"sync"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	autoscalinglisters "k8s.io/client-go/listers/autoscaling/v2"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// period is the time between two looks at the metrics. Upstream's default is the same.
const period = 15 * time.Second

// Config has what the controller reads besides objects.
type Config struct {
	Scales  Scales
	Metrics Metrics
}

// New returns the controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock, cfg Config) reconcile.Controller {
	informer := f.HorizontalPodAutoscalers()
	r := &reconciler{
		Config: cfg, client: client, autoscalers: informer.Lister(), pods: f.Pods().Lister(), events: events, clock: clk, histories: map[string]*history{},
	}
	return reconcile.Controller{
		Name: "horizontal-pod-autoscaler", Reconciler: r, Workers: 5, Reads: []cache.SharedIndexInformer{f.Pods().Informer()},
		Sources: []reconcile.Source{reconcile.Watch(informer.Informer(), func(old, new *autoscalingv2.HorizontalPodAutoscaler, enqueue func(string)) {
			switch {
			case new == nil:
				enqueue(reconcile.Key(old))
			case old == nil || !equality.Semantic.DeepEqual(old.Spec, new.Spec): // not after an update of the status
				enqueue(reconcile.Key(new))
			}
		})},
	}
}

type reconciler struct {
	Config
	client      kubernetes.Interface
	autoscalers autoscalinglisters.HorizontalPodAutoscalerLister
	pods        corelisters.PodLister
	events      record.EventRecorder
	clock       clock.PassiveClock

	mu        sync.Mutex
	histories map[string]*history
}

// history returns what is known about an autoscaler.
func (r *reconciler) history(key string) *history {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.histories[key]
	if h == nil {
		h = &history{}
		r.histories[key] = h
	}
	return h
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	found, err := r.autoscalers.HorizontalPodAutoscalers(ns).Get(name)
	if apierrors.IsNotFound(err) || err == nil && found.DeletionTimestamp != nil {
		r.mu.Lock()
		delete(r.histories, key)
		r.mu.Unlock()
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	run := &run{reconciler: r, hpa: found.DeepCopy(), history: r.history(key), key: key}
	run.scale(ctx)
	if equality.Semantic.DeepEqual(found.Status, run.hpa.Status) {
		return reconcile.Result{RequeueAfter: period}, nil
	}
	if _, err := r.client.AutoscalingV2().HorizontalPodAutoscalers(ns).UpdateStatus(ctx, run.hpa, metav1.UpdateOptions{}); err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	return reconcile.Result{RequeueAfter: period}, nil
}

// rivals returns the autoscalers in the namespace that select one of the pods as well, including this one.
func (r *reconciler) rivals(key string, selector labels.Selector, namespace string) ([]string, error) {
	pods, err := r.pods.Pods(namespace).List(selector)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.histories[key].selector = selector
	found := []string{key}
	for other, h := range r.histories {
		if ns, _, err := cache.SplitMetaNamespaceKey(other); err != nil || ns != namespace || other == key || h.selector == nil {
			continue
		}
		for _, p := range pods {
			if h.selector.Matches(labels.Set(p.Labels)) {
				return append(found, other), nil
			}
		}
	}
	return found, nil
}
