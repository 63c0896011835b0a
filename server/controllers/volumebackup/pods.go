package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/chans"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
)

// probeTimeout is the time after which a node that does not answer is taken as lost, if a person has ordered to go on without it.
const probeTimeout = 3 * time.Second

// stopPods makes the volume unavailable, and returns when its pods have stopped. On a lost node, that is only certain if they
// are fenced. Their objects then stay until the volume has left, so that a failover can be called off.
func (t *transfer) stopPods(ctx context.Context) error {
	if t.Kind != volumedata.Failover && t.Phase != volumedata.Stopping {
		if err := t.awaitCompanions(ctx, volumedata.Copied); err != nil {
			return err
		}
	}
	if t.Automatic {
		return t.revoke(ctx)
	}
	if err := t.enter(ctx, volumedata.Stopping); err != nil {
		return err
	}
	pods, err := t.users(ctx, t.v)
	for probed := (time.Time{}); err == nil; {
		if time.Since(probed) > probeTimeout {
			if lost := t.probe(ctx, t.v.node); lost != nil && (t.Kind == volumedata.Move || t.To.Node == t.v.node) {
				return lost
			} else if probed = time.Now(); lost != nil {
				return t.revoke(ctx)
			}
		}
		if pods, err = t.deletePods(ctx, pods, t.v.node, nil); len(pods) == 0 {
			break
		}
		chans.Sleep(ctx, poll)
	}
	return err
}

// probe returns an error unless a node answers soon. One that the transfer needs gets more time.
func (t *transfer) probe(ctx context.Context, node string) error {
	timeout := probeTimeout
	if t.Kind == volumedata.Move || node == t.To.Node {
		timeout = settleTime
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if _, err := t.repos.Nodes.Report(ctx, node, volumedata.Place{}); err == nil || !chans.Sleep(ctx, 10*poll) {
			return err
		}
	}
}

// revoke ends the permits for the volume's pods, if they need any, and waits until the last one has run out.
func (t *transfer) revoke(ctx context.Context) error {
	if t.v.Annotations[volumedata.AnnotationFence] == "" {
		if t.Automatic {
			return errors.New("the pods are not fenced")
		}
		return nil
	}
	if err := t.change(ctx, t.v, func(pv *corev1.PersistentVolume, s *volumedata.Status) {
		pv.Annotations[volumedata.AnnotationFence], s.Transfer.Phase = volumedata.Revoked, volumedata.Stopping
	}); err != nil {
		return err
	}
	chans.Sleep(ctx, volumedata.PermitTime+fenceMargin)
	return ctx.Err()
}

// awaitCompanions waits in a phase until the other volumes of the pods have reached it, so that the pods stop only once,
// and their volumes go all or none.
func (t *transfer) awaitCompanions(ctx context.Context, phase volumedata.Phase) error {
	if len(t.With) == 0 {
		return nil
	}
	if err := t.enter(ctx, phase); err != nil {
		return err
	}
	for waiting, began := t.With, time.Now(); len(waiting) > 0; {
		pv, err := t.volumes.Get(waiting[0])
		if err != nil {
			return err
		}
		other := t.view(pv)
		going, last := other.status.Transfer, other.status.Last
		switch {
		case going.To.Node == t.To.Node && going.Phase.HasReached(phase), last.Error == "" && last.To.Node == t.To.Node && (last.ID == t.ID || t.Automatic):
			waiting = waiting[1:]
		case going.To.Node != t.To.Node && (last.ID == t.ID || time.Since(began) > retryPeriod): // orders come one by one
			return fmt.Errorf("volume %s of the same pod does not come along: %s", pv.Name, cmp.Or(last.Error, "it was called off"))
		case !chans.Sleep(ctx, poll):
			return ctx.Err()
		}
	}
	return nil
}

// deletePods deletes those of the pods that are on a node, and returns those that still exist.
func (r *reconciler) deletePods(ctx context.Context, pods []corev1.Pod, node string, grace *int64) (left []corev1.Pod, err error) {
	for _, p := range pods {
		if p.Spec.NodeName != node {
			continue
		}
		api := r.client.CoreV1().Pods(p.Namespace)
		if p.DeletionTimestamp == nil || grace != nil {
			options := metav1.DeleteOptions{GracePeriodSeconds: grace, Preconditions: metav1.NewUIDPreconditions(string(p.UID))}
			if err := reconcile.IgnoreGone(api.Delete(ctx, p.Name, options)); err != nil {
				return nil, err
			}
		}
		now, err := api.Get(ctx, p.Name, metav1.GetOptions{})
		if reconcile.IgnoreNotFound(err) != nil {
			return nil, err
		}
		if err == nil && now.UID == p.UID && now.Status.Phase != corev1.PodSucceeded && now.Status.Phase != corev1.PodFailed {
			left = append(left, *now)
		}
	}
	return left, nil
}

// evict deletes the pods that a volume has left on its former nodes, by force: a StatefulSet would wait for a lost node.
func (r *reconciler) evict(ctx context.Context, v *volume) error {
	pods, err := r.users(ctx, v)
	now, failed := r.client.CoreV1().PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{}) // it may have returned to one of them
	if err := cmp.Or(err, failed); err != nil {
		return err
	}
	for _, node := range volumedata.StatusOf(now).Former {
		_, failed := r.deletePods(ctx, pods, node, ptr.To[int64](0))
		err = cmp.Or(err, failed)
	}
	return err
}
