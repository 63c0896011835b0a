// Package namespace deletes the content of terminating namespaces and then finalizes them.
//
// The controller finds resources by discovery, which includes custom and aggregated resources. It
// deletes pods first and then everything else with deletecollection. The namespace's conditions
// report objects that remain because of grace periods or finalizers.
package namespace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// New returns the controller. Its keys are namespace names.
func New(client kubernetes.Interface, meta metadata.Interface, f informers.Factory, clk clock.PassiveClock) reconcile.Controller {
	ns := f.Namespaces()
	return reconcile.Controller{
		Name: "namespace", Reconciler: &reconciler{client: client, meta: meta, clock: clk}, Workers: 10,
		Sources: []reconcile.Source{
			reconcile.Watch(ns.Informer(), func(old, new *corev1.Namespace, enqueue func(string)) {
				if new != nil && new.DeletionTimestamp != nil && hasFinalizer(new) && (old == nil || old.DeletionTimestamp == nil) {
					enqueue(new.Name)
				}
			}),
			// Most deletions wait for the last pod.
			reconcile.Watch(f.Pods().Informer(), func(old, new *corev1.Pod, enqueue func(string)) {
				if new != nil {
					return
				}
				if n, err := ns.Lister().Get(old.Namespace); err == nil && n.DeletionTimestamp != nil {
					enqueue(old.Namespace)
				}
			}),
		},
	}
}

func hasFinalizer(ns *corev1.Namespace) bool {
	return slices.Contains(ns.Spec.Finalizers, corev1.FinalizerKubernetes)
}

type reconciler struct {
	client kubernetes.Interface
	meta   metadata.Interface
	clock  clock.PassiveClock
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, err := r.client.CoreV1().Namespaces().Get(ctx, key, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && (ns.DeletionTimestamp == nil || !hasFinalizer(ns)) {
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if ns.Status.Phase != corev1.NamespaceTerminating {
		ns.Status.Phase = corev1.NamespaceTerminating
		if ns, err = r.client.CoreV1().Namespaces().UpdateStatus(ctx, ns, metav1.UpdateOptions{}); err != nil {
			return reconcile.Result{}, reconcile.IgnoreNotFound(err)
		}
	}
	rep := r.deleteAllContent(ctx, ns)
	if err := r.report(ctx, ns, rep); err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if err := errors.Join(append(rep.content, rep.parsing)...); err != nil {
		return reconcile.Result{}, fmt.Errorf("delete the content of namespace %s: %w", key, err)
	}
	if rep.discovery != nil && rep.wait == 0 { // the condition has the error
		rep.wait = discoveryWait
	}
	if rep.wait > 0 {
		return reconcile.Result{RequeueAfter: rep.wait}, nil
	}
	return reconcile.Result{}, r.finalize(ctx, ns)
}

// finalize removes Kubernetes' finalizer, which makes the API server delete the namespace.
func (r *reconciler) finalize(ctx context.Context, ns *corev1.Namespace) error {
	fresh, err := r.client.CoreV1().Namespaces().Get(ctx, ns.Name, metav1.GetOptions{})
	if err != nil || fresh.UID != ns.UID {
		return reconcile.IgnoreNotFound(err)
	}
	var rest []corev1.FinalizerName
	for _, f := range fresh.Spec.Finalizers {
		if f != corev1.FinalizerKubernetes {
			rest = append(rest, f)
		}
	}
	fresh.Spec.Finalizers = rest
	_, err = r.client.CoreV1().Namespaces().Finalize(ctx, fresh, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

// deleteAllContent deletes the namespace's content. Pods are deleted first, because they may need
// other objects, such as service accounts, network policies and configuration, until they have
// terminated.
func (r *reconciler) deleteAllContent(ctx context.Context, ns *corev1.Namespace) *findings {
	rep := &findings{remaining: map[schema.GroupVersionResource]int{}, finalizers: map[string]int{}}
	lists, err := r.client.Discovery().ServerPreferredNamespacedResourcesWithContext(ctx)
	if err != nil { // other groups may have been discovered
		rep.discovery = err
	}
	gvrs, err := discovery.GroupVersionResources(discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"delete"}}, lists))
	if err != nil {
		rep.parsing = err
	}
	verbs := verbsOf(lists)
	pods := corev1.SchemeGroupVersion.WithResource("pods")
	if _, ok := gvrs[pods]; ok {
		if err := r.deleteAllContentOf(ctx, ns, pods, verbs, rep); err != nil {
			rep.content = append(rep.content, fmt.Errorf("failed to delete pods for namespace: %s, err: %w", ns.Name, err))
			return rep
		}
		if rep.remaining[pods] > 0 {
			return rep
		}
		delete(gvrs, pods)
	}
	for gvr := range gvrs {
		if err := r.deleteAllContentOf(ctx, ns, gvr, verbs, rep); err != nil {
			rep.content = append(rep.content, err)
		}
	}
	return rep
}

func verbsOf(lists []*metav1.APIResourceList) map[schema.GroupVersionResource]map[string]bool {
	out := map[schema.GroupVersionResource]map[string]bool{}
	for _, l := range lists {
		gv, err := schema.ParseGroupVersion(l.GroupVersion)
		if err != nil {
			continue
		}
		for _, res := range l.APIResources {
			verbs := map[string]bool{}
			for _, v := range res.Verbs {
				verbs[v] = true
			}
			out[gv.WithResource(res.Name)] = verbs
		}
	}
	return out
}

// discoveryWait is the interval for checking whether an aggregated API server is back. A growing
// backoff would keep namespaces for minutes after that.
const discoveryWait = 10 * time.Second

// finalizerWait is the interval for checking objects with finalizers.
const finalizerWait = 5 * time.Second

// deleteAllContentOf deletes all objects of one resource and counts the remaining ones.
func (r *reconciler) deleteAllContentOf(ctx context.Context, ns *corev1.Namespace, gvr schema.GroupVersionResource, verbs map[schema.GroupVersionResource]map[string]bool, rep *findings) error {
	c := r.meta.Resource(gvr).Namespace(ns.Name)
	if !verbs[gvr]["list"] {
		return nil
	}
	before, err := c.List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsMethodNotSupported(err) || err == nil && len(before.Items) == 0 {
		return nil // there are no objects, or the resource was removed
	}
	if err != nil {
		return err
	}
	background := metav1.DeletePropagationBackground
	opts := metav1.DeleteOptions{PropagationPolicy: &background}
	if verbs[gvr]["deletecollection"] {
		err = c.DeleteCollection(ctx, opts, metav1.ListOptions{})
	} else {
		for i := range before.Items {
			if !reconcile.IsAddressable(ns.Name, before.Items[i].Name) {
				continue // it is reported as remaining
			}
			if derr := c.Delete(ctx, before.Items[i].Name, opts); derr != nil && !apierrors.IsNotFound(derr) {
				err = derr
			}
		}
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	after, err := c.List(ctx, metav1.ListOptions{})
	if err != nil {
		return reconcile.IgnoreNotFound(err)
	}
	return r.countRemaining(ns, gvr, after.Items, rep)
}

func (r *reconciler) countRemaining(ns *corev1.Namespace, gvr schema.GroupVersionResource, items []metav1.PartialObjectMetadata, rep *findings) error {
	if len(items) == 0 {
		return nil
	}
	rep.remaining[gvr] = len(items)
	var grace time.Duration
	held := false
	for _, o := range items {
		for _, f := range o.Finalizers {
			rep.finalizers[f]++
			held = true
		}
		if s := o.DeletionGracePeriodSeconds; s != nil && *s > 0 && o.DeletionTimestamp != nil {
			grace = max(grace, o.DeletionTimestamp.Sub(r.clock.Now()), time.Second)
		}
	}
	switch {
	case grace > 0:
		// Objects often disappear before the grace period ends, so check again soon.
		rep.wait = max(rep.wait, min(grace, 2*time.Second))
	case held:
		rep.wait = max(rep.wait, finalizerWait)
	default:
		return fmt.Errorf("unexpected items still remain in namespace: %s for gvr: %v", ns.Name, gvr)
	}
	return nil
}
