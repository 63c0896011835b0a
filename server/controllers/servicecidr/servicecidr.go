// Package servicecidr maintains the default ServiceCIDR. For all ServiceCIDRs, it maintains the
// Ready condition and a finalizer that prevents deletion while addresses depend on them (KEP-1880).
// A range that would take addresses from pods or nodes does not become ready.
package servicecidr

import (
	"context"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/clusterinfo"
	"skiff/server/controllers/reconcile"
)

const (
	// defaultName is the name of the ServiceCIDR for the configured service range.
	defaultName = clusterinfo.DefaultServiceCIDR
	finalizer   = "networking.k8s.io/service-cidr-finalizer"
	// deletionGracePeriod is the time for which a deleted, apparently unused range is kept because
	// of allocations in progress.
	deletionGracePeriod = 10 * time.Second
)

// New returns the controller. cidrs are the configured ranges of services, and pods those of pods, each
// with at most one prefix per IP family. inPool reports whether a range overlaps a pool of load balancers.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, clk clock.PassiveClock, cidrs, pods []netip.Prefix, inPool func(netip.Prefix) bool) reconcile.Controller {
	sc, ip := f.ServiceCIDRs(), f.IPAddresses()
	r := &reconciler{client: client, events: events, clock: clk, cidrs: sc.Lister(), addresses: ip.Lister(), nodes: f.Nodes().Lister(), services: cidrs, pods: pods, inPool: inPool}
	for _, c := range cidrs {
		r.want = append(r.want, c.String())
	}
	return reconcile.Controller{
		Name: "service-cidr", Reconciler: r, Keys: []string{defaultName},
		Sources: []reconcile.Source{
			reconcile.Watch(sc.Informer(), func(old, new *networkingv1.ServiceCIDR, enqueue func(string)) {
				if new == nil {
					enqueue(old.Name)
				} else {
					enqueue(new.Name)
				}
				if old == nil || new == nil { // affects whether others are in use
					r.enqueueDeleting(enqueue)
				}
			}),
			reconcile.Watch(ip.Informer(), func(_, new *networkingv1.IPAddress, enqueue func(string)) {
				if new == nil {
					r.enqueueDeleting(enqueue)
				}
			}),
			reconcile.Watch(f.Nodes().Informer(), func(old, new *corev1.Node, enqueue func(string)) {
				if old != nil && (new == nil || !slices.Equal(old.Status.Addresses, new.Status.Addresses)) {
					r.enqueueNotReady(enqueue)
				}
			}),
		},
	}
}

type reconciler struct {
	client    kubernetes.Interface
	events    record.EventRecorder
	clock     clock.PassiveClock
	want      []string
	cidrs     networkinglisters.ServiceCIDRLister
	addresses networkinglisters.IPAddressLister
	nodes     corelisters.NodeLister
	// services and pods are the configured ranges.
	services, pods []netip.Prefix
	inPool         func(netip.Prefix) bool
}

func (r *reconciler) enqueueDeleting(enqueue func(string)) {
	all, err := r.cidrs.List(labels.Everything())
	if err != nil {
		return
	}
	for _, c := range all {
		if c.DeletionTimestamp != nil {
			enqueue(c.Name)
		}
	}
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	c, err := r.cidrs.Get(key)
	if apierrors.IsNotFound(err) {
		if key != defaultName || len(r.want) == 0 {
			return reconcile.Result{}, nil
		}
		// Like upstream, the API server creates it, from its flags.
		_, err = r.client.NetworkingV1().ServiceCIDRs().Create(identity.With(ctx, identity.APIServer), &networkingv1.ServiceCIDR{
			Name: defaultName, Spec: networkingv1.ServiceCIDRSpec{CIDRs: r.want},
		}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			err = nil
		}
		return reconcile.Result{}, err
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if c.DeletionTimestamp != nil {
		return r.release(ctx, c)
	}
	if !slices.Contains(c.Finalizers, finalizer) {
		update := c.DeepCopy()
		update.Finalizers = append(update.Finalizers, finalizer)
		if c, err = r.client.NetworkingV1().ServiceCIDRs().Update(ctx, update, metav1.UpdateOptions{}); err != nil {
			return reconcile.Result{}, err
		}
	}
	if key == defaultName {
		return reconcile.Result{}, r.syncDefault(ctx, c)
	}
	ready, err := r.readiness(c)
	if err != nil {
		return reconcile.Result{}, err
	}
	if had := meta.FindStatusCondition(c.Status.Conditions, ready.Type); ready.Status == metav1.ConditionFalse && (had == nil || had.Message != ready.Message) {
		r.events.Event(c, corev1.EventTypeWarning, ready.Reason, ready.Message)
	}
	return reconcile.Result{}, r.setCondition(ctx, c, ready)
}

// syncDefault adds a second family to the default ServiceCIDR when the configuration has gained one. Its
// ranges cannot change otherwise.
func (r *reconciler) syncDefault(ctx context.Context, c *networkingv1.ServiceCIDR) (err error) {
	switch {
	case len(r.want) == 2 && slices.Equal(c.Spec.CIDRs, r.want[:1]):
		update := c.DeepCopy()
		update.Spec.CIDRs = r.want
		if c, err = r.client.NetworkingV1().ServiceCIDRs().Update(ctx, update, metav1.UpdateOptions{}); err != nil {
			return err
		}
	case len(r.want) > 0 && !slices.Equal(c.Spec.CIDRs, r.want):
		r.events.Eventf(c, corev1.EventTypeWarning, "KubernetesDefaultServiceCIDRInconsistent",
			"The default ServiceCIDR %v does not match the controller configuration %v", c.Spec.CIDRs, r.want)
	}
	return r.setCondition(ctx, c, metav1.Condition{
		Type: networkingv1.ServiceCIDRConditionReady, Status: metav1.ConditionTrue, Message: "Kubernetes default Service CIDR is ready",
	})
}

// release removes the finalizer of a deleted range when no address depends on it.
func (r *reconciler) release(ctx context.Context, c *networkingv1.ServiceCIDR) (reconcile.Result, error) {
	if !slices.Contains(c.Finalizers, finalizer) {
		return reconcile.Result{}, nil
	}
	held, err := r.inUse(c)
	if err != nil {
		return reconcile.Result{}, err
	}
	if held {
		return reconcile.Result{}, r.setCondition(ctx, c, metav1.Condition{
			Type: networkingv1.ServiceCIDRConditionReady, Status: metav1.ConditionFalse, Reason: networkingv1.ServiceCIDRReasonTerminating,
			Message: "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR",
		})
	}
	if left := deletionGracePeriod - r.clock.Since(c.DeletionTimestamp.Time); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	update := c.DeepCopy()
	update.Finalizers = slices.DeleteFunc(update.Finalizers, func(f string) bool { return f == finalizer })
	_, err = r.client.NetworkingV1().ServiceCIDRs().Update(ctx, update, metav1.UpdateOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}

// inUse reports whether an address is in c and in no other range that is not being deleted.
func (r *reconciler) inUse(c *networkingv1.ServiceCIDR) (bool, error) {
	all, err := r.cidrs.List(labels.Everything())
	if err != nil {
		return false, err
	}
	addrs, err := r.addresses.List(labels.Everything())
	if err != nil {
		return false, err
	}
	for _, o := range addrs {
		a, err := netip.ParseAddr(o.Name)
		if err != nil || !contains(c, a) {
			continue
		}
		if !slices.ContainsFunc(all, func(other *networkingv1.ServiceCIDR) bool {
			return other.Name != c.Name && other.DeletionTimestamp == nil && contains(other, a)
		}) {
			return true, nil
		}
	}
	return false, nil
}

func contains(c *networkingv1.ServiceCIDR, a netip.Addr) bool {
	return slices.ContainsFunc(c.Spec.CIDRs, func(s string) bool {
		p, err := netip.ParsePrefix(s)
		return err == nil && p.Contains(a)
	})
}

func (r *reconciler) setCondition(ctx context.Context, c *networkingv1.ServiceCIDR, cond metav1.Condition) error {
	update := c.DeepCopy()
	cond.LastTransitionTime = metav1.NewTime(r.clock.Now())
	if !meta.SetStatusCondition(&update.Status.Conditions, cond) {
		return nil
	}
	_, err := r.client.NetworkingV1().ServiceCIDRs().UpdateStatus(ctx, update, metav1.UpdateOptions{})
	return err
}
