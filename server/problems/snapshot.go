package problems

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/server/problems/rules"
	"skiff/server/registry"
	"skiff/store"
)

// reader fills a snapshot, and keeps the first error.
type reader struct {
	*Engine
	err error
}

func (e *Engine) snapshot(ctx context.Context, c *rules.Cluster) error {
	r, f := &reader{Engine: e}, e.Informers
	cached(ctx, r, &c.Nodes, "nodes", f.Nodes())
	cached(ctx, r, &c.Namespaces, "namespaces", f.Namespaces())
	cached(ctx, r, &c.Pods, "pods", f.Pods())
	cached(ctx, r, &c.Claims, "persistentvolumeclaims", f.PersistentVolumeClaims())
	cached(ctx, r, &c.Volumes, "persistentvolumes", f.PersistentVolumes())
	cached(ctx, r, &c.Services, "services", f.Services())
	cached(ctx, r, &c.EndpointSlices, "endpointslices.discovery.k8s.io", f.EndpointSlices())
	cached(ctx, r, &c.Deployments, "deployments.apps", f.Deployments())
	cached(ctx, r, &c.ReplicaSets, "replicasets.apps", f.ReplicaSets())
	cached(ctx, r, &c.StatefulSets, "statefulsets.apps", f.StatefulSets())
	cached(ctx, r, &c.DaemonSets, "daemonsets.apps", f.DaemonSets())
	cached(ctx, r, &c.Jobs, "jobs.batch", f.Jobs())
	cached(ctx, r, &c.CronJobs, "cronjobs.batch", f.CronJobs())
	cached(ctx, r, &c.NetworkPolicies, "networkpolicies.networking.k8s.io", f.NetworkPolicies())
	cached(ctx, r, &c.Validating, "validatingwebhookconfigurations.admissionregistration.k8s.io", f.ValidatingWebhookConfigurations())
	cached(ctx, r, &c.Mutating, "mutatingwebhookconfigurations.admissionregistration.k8s.io", f.MutatingWebhookConfigurations())
	c.Ingresses = stored(ctx, r, "ingresses.networking.k8s.io", trimIngress)
	rules.Sort(c.Ingresses)
	c.IngressClasses = stored(ctx, r, "ingressclasses.networking.k8s.io", func(class *networkingv1.IngressClass) *networkingv1.IngressClass { return class })
	c.Charts = stored(ctx, r, "helmcharts.helm.cattle.io", toCustom)
	c.Upgrades = stored(ctx, r, "upgrades.upgrade.skiff.io", toCustom)
	c.APIServices = stored(ctx, r, "apiservices.apiregistration.k8s.io", fromAPIService)
	c.Gateways = stored(ctx, r, "gateways.gateway.networking.k8s.io", toCustom)
	c.Routes = stored(ctx, r, "httproutes.gateway.networking.k8s.io", toCustom)
	c.Warning = e.warnings(ctx)
	if len(c.Nodes) > 1 || len(c.Connected) > 0 {
		c.ClockOffsets = e.clocks.observe(stored(ctx, r, "leases.coordination.k8s.io/"+corev1.NamespaceNodeLease, renewalOf))
	}
	boxes, err := e.boxes.table().Load(ctx)
	c.Boxes = map[string]health.Box{}
	for _, n := range c.Nodes {
		c.Boxes[n.Name] = boxes[n.Name]
	}
	for _, s := range c.Servers {
		c.Boxes[s.ID] = boxes[s.ID]
	}
	c.Boxes[e.Self] = e.Box()
	return cmp.Or(r.err, err)
}

// eachKey calls visit with the items that have a prefix in this server's state, without copying them.
func eachKey(ctx context.Context, s store.Store, prefix string, visit func(key string, revision int64)) error {
	_, err := s.List(ctx, prefix, store.ListOptions{ReadOptions: local, Lean: true, Filter: func(key string, _ []byte, revision int64) bool {
		visit(key, revision)
		return false
	}})
	return err
}

var local = store.ReadOptions{Stale: true}

// cached reads a shared informer. That is not started for a resource without objects.
func cached[T metav1.Object](ctx context.Context, r *reader, into *[]T, resource string, shared interface {
	Informer() cache.SharedIndexInformer
}) {
	if some, err := r.Raw.List(ctx, resource+"/", store.ListOptions{ReadOptions: local, Limit: 1}); err == nil && len(some.Items) == 0 {
		return
	}
	informer := shared.Informer()
	if !informer.HasSynced() {
		r.err = cmp.Or(r.err, r.Informers.Require(ctx))
	}
	for _, o := range informer.GetStore().List() {
		*into = append(*into, o.(T))
	}
	rules.Sort(*into)
}

// decoded is what the rules need of an object at a revision.
type decoded struct {
	revision int64
	value    any
}

// stored reads objects that no shared informer has, by RESOURCE or RESOURCE/NAMESPACE. It only decodes those that have
// changed, and only keeps what trim returns, unless that is nil.
func stored[O registry.Object, T any](ctx context.Context, r *reader, where string, trim func(O) *T) (list []*T) {
	name, _, _ := strings.Cut(where, "/")
	resource := schema.ParseGroupResource(name)
	before, now := r.decoded[resource], map[string]decoded{}
	r.decoded[resource] = now
	if _, served := r.Registry().Store(resource); !served {
		return nil
	}
	r.err = cmp.Or(r.err, eachKey(ctx, r.Raw, where+"/", func(key string, revision int64) { now[strings.Clone(key)] = decoded{revision, (*T)(nil)} }))
	for _, key := range slices.Sorted(maps.Keys(now)) {
		if before[key].revision == now[key].revision {
			now[key] = before[key]
		} else if o, ok := r.read(ctx, resource, key).(O); ok {
			now[key] = decoded{now[key].revision, trim(o)}
		} else {
			delete(now, key)
		}
		if value, _ := now[key].value.(*T); value != nil {
			list = append(list, value)
		}
	}
	return list
}

// read returns an object from this server's state, nil if it is gone or cannot be read.
func (e *Engine) read(ctx context.Context, resource schema.GroupResource, key string) registry.Object {
	objects, served := e.Registry().Store(resource)
	item, _, err := e.Store.Get(ctx, key, local)
	if err != nil || !served {
		return nil
	}
	o, _ := objects.Decode(key, item.Value, item.Revision)
	return o
}

// Lookup returns the workloads in this server's state. It needs no informers, and remembers its answers.
func (e *Engine) Lookup(ctx context.Context) workload.Lookup {
	known := map[health.Object]metav1.Object{}
	return func(ref health.Object) metav1.Object {
		if _, ok := known[ref]; !ok && (ref.APIVersion == "apps/v1" || ref.APIVersion == "batch/v1") {
			resource := schema.GroupResource{Group: path.Dir(ref.APIVersion), Resource: strings.ToLower(ref.Kind) + "s"}
			if o := e.read(ctx, resource, registry.Key(resource, ref.Namespace, ref.Name)); o != nil {
				known[ref] = &metav1.ObjectMeta{Annotations: o.GetAnnotations(), OwnerReferences: o.GetOwnerReferences()}
			}
		}
		return known[ref]
	}
}

func toCustom(o registry.Object) *rules.Custom {
	c := new(rules.Custom)
	text, _ := json.Marshal(o)  // it was stored as JSON
	_ = json.Unmarshal(text, c) // somebody's own definition may have other types
	return c
}

func fromAPIService(s *apiregistrationv1.APIService) *rules.Custom {
	if s.Spec.Service == nil {
		return nil
	}
	s.APIVersion, s.Kind = apiregistrationv1.SchemeGroupVersion.String(), "APIService"
	return toCustom(s)
}

func trimIngress(ing *networkingv1.Ingress) *networkingv1.Ingress {
	ing.ObjectMeta = metav1.ObjectMeta{Namespace: ing.Namespace, Name: ing.Name}
	return ing
}
