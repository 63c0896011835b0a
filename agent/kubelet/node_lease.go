package kubelet

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"skiff/internal/chans"
)

// defaultLease is the same as upstream's default for nodeLeaseDurationSeconds.
const defaultLease = 40 * time.Second

// leaseController renews the node's lease, which shows the cluster that the node is alive.
type leaseController struct {
	leases    coordinationclient.LeaseInterface
	reconnect func()
	server    serverState
	node      *nodeObject
	// duration is how long the node counts as alive after a renewal. trigger starts a renewal now.
	duration atomic.Int64
	trigger  chan struct{}
}

func newLeaseController(deps Deps, server serverState, node *nodeObject, duration time.Duration) *leaseController {
	c := &leaseController{
		leases: deps.Client.CoordinationV1().Leases(corev1.NamespaceNodeLease), reconnect: deps.Reconnect,
		server: server, node: node, trigger: make(chan struct{}, 1),
	}
	c.duration.Store(int64(cmp.Or(duration, defaultLease)))
	return c
}

// SetLeaseDuration changes how long the node counts as alive after a renewal. The lease is renewed
// four times in this period. 0 means the default.
func (k *Kubelet) SetLeaseDuration(d time.Duration) { k.nodeLease.setDuration(d) }

func (l *leaseController) setDuration(d time.Duration) {
	d = cmp.Or(d, defaultLease)
	if l.duration.Swap(int64(d)) != int64(d) {
		l.renewSoon()
	}
}

func (l *leaseController) renewSoon() {
	chans.Notify(l.trigger)
}

// run renews the lease until ctx is canceled. A renewal is a plain update that only changes the
// time, so that a store may keep it in memory.
func (l *leaseController) run(ctx context.Context) error {
	var lease *coordinationv1.Lease
	timer := time.NewTimer(0)
	defer timer.Stop()
	warnings := rate.Sometimes{Interval: time.Minute}
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.trigger:
		case <-timer.C:
		}
		wait := time.Duration(l.duration.Load()) / 4
		if l.node.isDeleted() {
			lease = nil
			timer.Reset(wait)
			continue
		}
		renewed, err := l.renewWithTimeout(ctx, 2*wait, lease)
		switch {
		case err == nil:
			lease, failures = renewed, 0
		case ctx.Err() == nil:
			// The lease was changed or deleted by another client. Read it again.
			lease = nil
			failures++
			if l.reconnect != nil && errors.Is(err, context.DeadlineExceeded) {
				l.reconnect()
			}
			wait = min(100*time.Millisecond<<min(failures, 6), wait)
			if failures >= 5 {
				l.server.warn(&warnings, "cannot renew the node's lease", err)
			}
		}
		timer.Reset(wait)
	}
}

// renewWithTimeout renews the lease with a timeout that leaves time for another attempt before the
// lease expires. A dead connection may not return an error.
func (l *leaseController) renewWithTimeout(ctx context.Context, timeout time.Duration, lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return l.renew(ctx, lease)
}

func (l *leaseController) renew(ctx context.Context, lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	var err error
	if lease == nil {
		lease, err = l.leases.Get(ctx, l.node.name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return l.leases.Create(ctx, l.fill(&coordinationv1.Lease{Name: l.node.name, Namespace: corev1.NamespaceNodeLease}), metav1.CreateOptions{})
		}
		if err != nil {
			return nil, err
		}
	}
	return l.leases.Update(ctx, l.fill(lease.DeepCopy()), metav1.UpdateOptions{})
}

// fill updates the lease's fields. It makes the node the owner of the lease once the node's UID is
// known.
func (l *leaseController) fill(lease *coordinationv1.Lease) *coordinationv1.Lease {
	now := metav1.NowMicro()
	seconds := int32((time.Duration(l.duration.Load()) + time.Second - 1) / time.Second)
	lease.Spec.HolderIdentity = &l.node.name
	lease.Spec.LeaseDurationSeconds = &seconds
	lease.Spec.RenewTime = &now
	if n, err := l.node.get(); err == nil && n.UID != "" && len(lease.OwnerReferences) == 0 {
		lease.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: n.Name, UID: n.UID}}
	}
	return lease
}
