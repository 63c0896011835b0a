package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/volumedata"
)

// lateBy is how long after a missed renewal of its lease a node loses its permits. That is early, but costs nothing if
// it comes back while they last.
const lateBy = 2 * time.Second

// heartbeat is the renewal of a node's lease, and when this leader has first seen it.
type heartbeat struct {
	renewed, seen time.Time
	// witnessed is false if it may be from long before this leader's time.
	witnessed bool
}

// hear reports whether a node has stopped renewing its lease, or is known to do that.
func (r *reconciler) hear(node string) (silent, alive bool) {
	now, period := heartbeat{seen: time.Now()}, 10*time.Second
	if lease, err := r.leases.Leases(corev1.NamespaceNodeLease).Get(node); err == nil && lease.Spec.RenewTime != nil {
		now.renewed, period = lease.Spec.RenewTime.Time, time.Duration(ptr.Deref(lease.Spec.LeaseDurationSeconds, 40))*time.Second/4
	}
	stored, _ := r.heard.LoadOrStore(node, now)
	last := stored.(heartbeat)
	if !last.renewed.Equal(now.renewed) && !now.renewed.IsZero() {
		last, last.witnessed = now, true
		r.heard.Store(node, last)
	}
	silent = time.Since(last.seen) > period+lateBy
	return silent, !silent && last.witnessed
}

func (r *reconciler) reconcileFailover(ctx context.Context, v *volume) (time.Duration, error) {
	const period = 500 * time.Millisecond
	t := v.status.Transfer
	if !v.status.Standby.Fenced || v.claim == nil {
		return 0, nil
	}
	switch silent, alive := r.hear(v.node); {
	case t.Automatic && alive && (!t.Phase.HasReached(volumedata.Stopped) || t.Error != "" && len(t.With) == 0):
		r.event(v, corev1.EventTypeNormal, "FailoverCalledOff", "Node %s is back", v.node)
		return period, r.setStatus(ctx, v, func(s *volumedata.Status) {
			if s.Transfer = (volumedata.Transfer{}); t.Phase == volumedata.Activating {
				s.Former = append(s.Former, t.To.Node)
			}
		})
	case t.ID != "" || !silent || !v.policy.Automatic || v.status.Last.Error != "" && until(v.status.Last.Ended, retryPeriod) > 0:
		return period, nil
	}
	generation, err := r.repos.Generation()
	with, refused := r.checkFailover(ctx, v)
	if err := cmp.Or(err, refused); ctx.Err() != nil {
		return 0, ctx.Err()
	} else if err != nil {
		r.event(v, corev1.EventTypeWarning, "FailoverRefused", "Node %s is silent, but there is no automatic failover: %v", v.node, err)
		return retryPeriod, nil
	}
	r.event(v, corev1.EventTypeWarning, "FailoverStarted", "Node %s is silent. Node %s takes over when its pods have certainly stopped", v.node, v.status.Standby.Node)
	checked := v.status.Standby.Place
	return period, r.setStatus(ctx, v, func(s *volumedata.Status) {
		if s.Standby.Fenced && s.Standby.Place == checked && !s.Standby.Time.IsZero() {
			s.Transfer = volumedata.NewTransfer(volumedata.Failover, generation, checked)
			s.Transfer.Automatic, s.Transfer.With = true, with
		}
	})
}

// checkFailover returns the volumes that have to come along, or why a failover would lose too much, or would not bring the application back.
func (r *reconciler) checkFailover(ctx context.Context, v *volume) (with []string, err error) {
	if n, err := r.nodes.Get(v.node); err == nil && handover.IsHeld(n) {
		return nil, fmt.Errorf("k3s may be using the volume on node %s", v.node)
	}
	pods, err := r.users(ctx, v)
	if err != nil {
		return nil, err
	}
	to, err := r.nodes.Get(v.status.Standby.Node)
	if err != nil {
		return nil, err
	}
	if why := volumedata.Misfit(to, pods); why != "" {
		return nil, fmt.Errorf("the pods cannot run on node %s, because %s", to.Name, why)
	}
	for _, pv := range append(volumedata.Companions(v.PersistentVolume, pods, r.allVolumes()), v.PersistentVolume) {
		other := r.view(pv)
		if pv.Name != v.Name && other.node != to.Name {
			with = append(with, pv.Name)
		}
		switch {
		case other.node == to.Name || other.status.Transfer.Automatic:
		case other.status.Standby.Node != to.Name || !other.status.Standby.Fenced:
			return nil, fmt.Errorf("PVC %s of the same pod has no automatic failover to node %s", pv.Spec.ClaimRef.Name, to.Name)
		case until(other.status.Standby.Time, other.policy.MaxAge) == 0:
			return nil, fmt.Errorf("the standby of PVC %s is older than %s; `skiff volume failover` accepts that", pv.Spec.ClaimRef.Name, other.policy.MaxAge)
		}
	}
	return with, nil
}
