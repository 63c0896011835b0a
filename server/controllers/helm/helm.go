// Package helm installs, upgrades and removes the releases of HelmCharts, like the controller of k3s.
//
// The truth is in Helm's storage: a release is up to date if its last revision is deployed, and has the
// hash of the chart's settings. Otherwise the controller runs Helm in a child process, until it is.
//
// Its informers only start with the first HelmChart, and only trigger it. It reads from the API, because
// a stale object could undo an upgrade.
package helm

import (
	"cmp"
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/reconcile"
)

// Helm does the work on releases. Process is the implementation.
type Helm interface {
	// Run does a request for a chart.
	Run(ctx context.Context, chart *helmchart.Chart, request helmchart.Request) (helmchart.Result, error)
	// Parallel returns how many requests may run at once.
	Parallel() int
}

// Config configures the controller.
type Config struct {
	// Helm is nil if the controller is disabled.
	Helm Helm
	// HasOwnDefinition reports whether HelmCharts are for Skiff, and not for whoever has installed their definition.
	HasOwnDefinition func(context.Context) bool

	Client      kubernetes.Interface
	Dynamic     dynamic.Interface
	Metadata    metadata.Interface
	Definitions informers.Definitions
	Events      record.EventRecorder
}

// New returns the controller, which starts with the cluster's first HelmChart.
func New(cfg Config) reconcile.Controller {
	c := reconcile.Controller{Name: "helm", Lazy: reconcile.NewLazy(func() ([]reconcile.Controller, error) { return newController(cfg) })}
	if cfg.Helm != nil {
		c.NeededBy = []schema.GroupResource{helmchart.Charts.GroupResource()}
	}
	return c
}

// The indexes of charts and their configs. The keys are namespace/name.
const (
	byRelease = "release"
	bySecret  = "secret"
)

// drivers are the resources in which Helm stores releases.
var drivers = map[string]schema.GroupVersionResource{
	"secret":    corev1.SchemeGroupVersion.WithResource("secrets"),
	"configmap": corev1.SchemeGroupVersion.WithResource("configmaps"),
}

func newController(cfg Config) ([]reconcile.Controller, error) {
	charts := informers.NewCustom[helmchart.Chart](cfg.Dynamic, cfg.Definitions, helmchart.Charts.GroupResource())
	configs := informers.NewCustom[helmchart.Config](cfg.Dynamic, cfg.Definitions, helmchart.Configs.GroupResource())
	secrets, configMaps := newNames(cfg.Metadata, drivers["secret"], ""), newNames(cfg.Metadata, drivers["configmap"], "owner=helm")
	ofRelease := func(release string, enqueue func(string)) {
		for _, c := range reconcile.ByIndex[helmchart.Chart](charts, byRelease, release) {
			enqueue(reconcile.Key(c))
		}
	}
	// A change of a chart also affects others that want the same release.
	chartChanged := func(old, new *helmchart.Chart, enqueue func(string)) {
		for _, c := range []*helmchart.Chart{old, new} {
			if c != nil {
				enqueue(reconcile.Key(c))
				ofRelease(releaseKey(c), enqueue)
			}
		}
	}
	objectChanged := func(old, new *metav1.PartialObjectMetadata, enqueue func(string)) {
		o := cmp.Or(new, old)
		ofRelease(o.Namespace+"/"+o.Labels["name"], enqueue)
		for _, informer := range []cache.SharedIndexInformer{charts, configs} {
			keys, _ := informer.GetIndexer().IndexKeys(bySecret, reconcile.Key(o)) // the index exists
			for _, key := range keys {
				enqueue(key)
			}
		}
	}
	return []reconcile.Controller{{
		Name: "helm", Reconciler: &reconciler{Config: cfg, charts: charts}, Workers: cfg.Helm.Parallel(),
		OwnInformers: []cache.SharedIndexInformer{charts, configs, secrets, configMaps},
		Sources: []reconcile.Source{
			reconcile.Watch(charts, chartChanged), reconcile.For(configs), reconcile.Watch(secrets, objectChanged), reconcile.Watch(configMaps, objectChanged),
		},
	}}, errors.Join(
		reconcile.AddIndex(charts, byRelease, func(c *helmchart.Chart) []string { return []string{releaseKey(c)} }),
		reconcile.AddIndex(charts, bySecret, func(c *helmchart.Chart) []string { return secretKeys(c.Namespace, c.Spec.SecretNames()) }),
		reconcile.AddIndex(configs, bySecret, func(c *helmchart.Config) []string { return secretKeys(c.Namespace, c.Spec.SecretNames()) }),
	)
}

func releaseKey(c *helmchart.Chart) string { return c.ReleaseNamespace() + "/" + c.Name }

func secretKeys(namespace string, names []string) (keys []string) {
	for _, name := range names {
		keys = append(keys, namespace+"/"+name)
	}
	return keys
}

// newNames returns an informer that only keeps the names of objects, and those of the releases that they store.
func newNames(client metadata.Interface, r schema.GroupVersionResource, selector string) cache.SharedIndexInformer {
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = selector
			return client.Resource(r).List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = selector
			return client.Resource(r).Watch(ctx, o)
		},
	}, &metav1.PartialObjectMetadata{}, 0, nil)
	_ = informer.SetTransform(func(obj any) (any, error) { // fails only once it has run
		if o, ok := obj.(*metav1.PartialObjectMetadata); ok {
			o.Annotations, o.ManagedFields, o.OwnerReferences = nil, nil, nil
			if o.Labels["owner"] != "helm" {
				o.Labels = nil
			}
		}
		return obj, nil
	})
	return informer
}
