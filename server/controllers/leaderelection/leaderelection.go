// Package leaderelection implements coordinated leader election (KEP-4355): it chooses the holder
// of a Lease among its LeaseCandidates.
//
// Before an election it pings the candidates, and only those that renew themselves in time take
// part. A holder that is alive is never replaced: it is asked to step down (preferredHolder).
package leaderelection

import (
	"cmp"
	"context"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	coordinationv1beta1 "k8s.io/api/coordination/v1beta1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	candidateinformers "k8s.io/client-go/informers/coordination/v1beta1"
	"k8s.io/client-go/kubernetes"
	coordinationlisters "k8s.io/client-go/listers/coordination/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

const (
	// answerTime is how long a candidate has to answer a ping, and how long the answer counts.
	answerTime = 5 * time.Second
	// leaseSeconds is how long a new holder has for its first renewal.
	leaseSeconds = 5
	// candidateTTL is how long a candidate counts after its last renewal.
	candidateTTL = 30 * time.Minute

	byLease = "lease"
)

type candidate = coordinationv1beta1.LeaseCandidate

// New returns the controller. Its keys are those of Leases.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock) reconcile.Controller {
	leaseOf := func(c *candidate) string { return c.Namespace + "/" + c.Spec.LeaseName }
	own := candidateinformers.NewLeaseCandidateInformer(client, metav1.NamespaceAll, 0, cache.Indexers{
		byLease: func(obj any) ([]string, error) { return []string{leaseOf(obj.(*candidate))}, nil },
	})
	return reconcile.Controller{
		Name: "leader-election", Reconciler: &reconciler{client: client, clock: clk, candidates: own.GetIndexer(), leases: f.Leases().Lister()},
		Sources: []reconcile.Source{
			reconcile.For(f.Leases().Informer()),
			reconcile.Watch(own, func(old, new *candidate, enqueue func(string)) { enqueue(leaseOf(cmp.Or(new, old))) }),
		},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

type reconciler struct {
	client     kubernetes.Interface
	clock      clock.PassiveClock
	candidates cache.Indexer
	leases     coordinationlisters.LeaseLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	now, again := r.clock.Now(), reconcile.Result{RequeueAfter: answerTime}
	candidates, err := r.candidatesFor(key, now)
	if err != nil || len(candidates) == 0 {
		return reconcile.Result{}, err
	}
	namespace, name := candidates[0].Namespace, candidates[0].Spec.LeaseName
	lease, err := r.leases.Leases(namespace).Get(name)
	if apierrors.IsNotFound(err) {
		lease, err = &coordinationv1.Lease{Namespace: namespace, Name: name}, nil
	}
	if err != nil {
		return again, err
	}
	strategy, err := strategyOf(candidates)
	if err != nil {
		return again, err
	}
	want := outcome(lease, strategy, candidates, now)
	changes := !equality.Semantic.DeepEqual(want.Spec, lease.Spec)
	// Pings also keep candidates from expiring.
	if changes || slices.ContainsFunc(candidates, func(c *candidate) bool { return now.Sub(c.Spec.RenewTime.Time) > candidateTTL/2 }) {
		if answered, err := r.ping(ctx, candidates, now); err != nil || !answered {
			return again, err
		}
	}
	switch leases := r.client.CoordinationV1().Leases(namespace); {
	case !changes:
	case lease.ResourceVersion == "":
		if _, err = leases.Create(ctx, want, metav1.CreateOptions{}); apierrors.IsAlreadyExists(err) {
			err = nil // the informer is behind
		}
	default:
		_, err = leases.Update(ctx, want, metav1.UpdateOptions{})
	}
	return again, err
}

// candidatesFor returns the candidates for a lease, without those that have expired or have failed
// to answer a ping.
func (r *reconciler) candidatesFor(lease string, now time.Time) (alive []*candidate, err error) {
	all, err := r.candidates.ByIndex(byLease, lease)
	for _, obj := range all {
		c := obj.(*candidate)
		expired := c.Spec.RenewTime == nil || now.Sub(c.Spec.RenewTime.Time) > candidateTTL
		if !expired && (!isPinged(c) || now.Sub(c.Spec.PingTime.Time) < answerTime) {
			alive = append(alive, c)
		}
	}
	return alive, err
}

// isPinged reports whether the candidate has not answered its last ping yet.
func isPinged(c *candidate) bool { return c.Spec.RenewTime.Before(c.Spec.PingTime) }

// ping asks the candidates for a sign of life, and reports whether all have recently given one.
func (r *reconciler) ping(ctx context.Context, candidates []*candidate, now time.Time) (answered bool, err error) {
	answered = true
	for _, c := range candidates {
		switch {
		case isPinged(c):
			answered = false
		case now.Sub(c.Spec.RenewTime.Time) > answerTime:
			answered = false
			c = c.DeepCopy()
			c.Spec.PingTime = &metav1.MicroTime{Time: now}
			if _, err := r.client.CoordinationV1beta1().LeaseCandidates(c.Namespace).Update(ctx, c, metav1.UpdateOptions{}); err != nil {
				return false, err
			}
		}
	}
	return answered, nil
}

// outcome returns the lease as it should be if all candidates are alive. With the strategy of a
// third party, that party's controller chooses the holder.
func outcome(lease *coordinationv1.Lease, strategy coordinationv1.CoordinatedLeaseStrategy, candidates []*candidate, now time.Time) *coordinationv1.Lease {
	lease = lease.DeepCopy()
	s := &lease.Spec
	s.Strategy = &strategy
	best := oldestEmulationVersion(candidates)
	if strategy != coordinationv1.OldestEmulationVersion || best == "" {
		return lease
	}
	holder := ptr.Deref(s.HolderIdentity, "")
	expired := s.RenewTime == nil || now.Sub(s.RenewTime.Time) > time.Duration(ptr.Deref(s.LeaseDurationSeconds, 0))*time.Second
	switch {
	case holder == "" || expired:
		s.HolderIdentity, s.PreferredHolder, s.AcquireTime = &best, nil, nil
		s.RenewTime, s.LeaseDurationSeconds = &metav1.MicroTime{Time: now}, new(int32(leaseSeconds))
	case holder == best:
		s.PreferredHolder = nil
	default:
		s.PreferredHolder = &best
	}
	return lease
}
