package persistentvolumebinder

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
	"skiff/server/controllers/reconcile/pods"
)

// mayExist replaces upstream's "Data on the volume is lost!", which makes people give up data that is still on its disk.
const mayExist = "Its data may still exist: for a local volume, see `skiff volume list`"

func (r *reconciler) syncClaim(ctx context.Context, key string) (reconcile.Result, error) {
	current := r.wroteClaims.Satisfied(key)
	c := get[corev1.PersistentVolumeClaim](r.claims, key)
	if c == nil {
		r.wroteClaims.Forget(key)
		r.notices.forget(key)
		r.placements.forget(key)
		return reconcile.Result{}, nil
	}
	if !current {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	// A claim from another cluster, for example from a backup, has the annotation although nothing was bound here. Its
	// volume may still be created.
	if metav1.HasAnnotation(c.ObjectMeta, volume.AnnBindCompleted) && (c.Status.Phase != corev1.ClaimPending || c.Spec.VolumeName == "") {
		r.notices.forget(key)
		r.placements.forget(key)
		return reconcile.Result{}, r.syncBoundClaim(ctx, c)
	}
	if c.DeletionTimestamp != nil {
		return reconcile.Result{}, nil // nobody will use its volume
	}
	if c.Status.Phase != corev1.ClaimPending {
		_, err := r.setClaimPhase(ctx, c, corev1.ClaimPending, nil)
		return reconcile.Result{}, err // its event continues
	}
	if c.Spec.VolumeName != "" {
		return r.syncRequest(ctx, c)
	}
	return r.syncPendingClaim(ctx, c)
}

// syncPendingClaim handles a claim that accepts any suitable volume.
func (r *reconciler) syncPendingClaim(ctx context.Context, c *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	delayed, err := volume.IsDelayBindingMode(c, r.freshClasses(ctx))
	if err != nil {
		return reconcile.Result{}, err
	}
	var node *corev1.Node
	if delayed {
		if node, err = r.consumerNode(c); err != nil {
			return reconcile.Result{}, err
		}
	}
	v, err := r.findVolume(c, delayed, node)
	if err != nil {
		return reconcile.Result{}, err
	}
	if v != nil {
		defer r.busy.leave(v.Name)
		return reconcile.Result{}, r.bind(ctx, v, c)
	}
	if assigned, err := r.assignDefaultClass(ctx, c); assigned || err != nil {
		return reconcile.Result{}, err
	}
	switch {
	case node != nil:
		return r.provisionOn(ctx, c, node.Name)
	case delayed && !volume.IsDelayBindingProvisioning(c):
		return r.awaitConsumer(c)
	case volume.GetPersistentVolumeClaimClass(c) != "":
		return r.provision(ctx, c)
	}
	return r.wait(c, corev1.EventTypeNormal, "FailedBinding", "no persistent volumes available for this claim and no storage class is set"), nil
}

// awaitConsumer says which pods the claim waits for.
func (r *reconciler) awaitConsumer(c *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	users, err := pods.UsingClaim(r.pods, c)
	if err != nil {
		return reconcile.Result{}, err
	}
	var names []string
	for _, p := range users {
		if p.Spec.NodeName == "" && !pods.IsTerminal(p) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	switch len(names) {
	case 0:
		return r.wait(c, corev1.EventTypeNormal, "WaitForFirstConsumer", "waiting for first consumer to be created before binding"), nil
	case 1:
		return r.wait(c, corev1.EventTypeNormal, "WaitForPodScheduled", fmt.Sprintf("waiting for pod %s to be scheduled", names[0])), nil
	}
	return r.wait(c, corev1.EventTypeNormal, "WaitForPodScheduled", fmt.Sprintf("waiting for pods %s to be scheduled", strings.Join(names, ","))), nil
}

// syncRequest handles a claim that requests a volume by name.
func (r *reconciler) syncRequest(ctx context.Context, c *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	v := get[corev1.PersistentVolume](r.volumes, c.Spec.VolumeName)
	switch {
	case v == nil:
		return reconcile.Result{}, nil // until it is created
	case v.Spec.ClaimRef == nil:
		if why := mismatch(v, c); why != "" {
			return r.wait(c, corev1.EventTypeWarning, "VolumeMismatch", fmt.Sprintf("Cannot bind to requested volume %q: %s", v.Name, why)), nil
		}
	case !volume.IsVolumeBoundToClaim(v, c):
		return r.wait(c, corev1.EventTypeWarning, "FailedBinding", fmt.Sprintf("volume %q already bound to a different claim.", v.Name)), nil
	}
	if !r.takeVolume(v) {
		return reconcile.Result{}, errBusy
	}
	defer r.busy.leave(v.Name)
	return reconcile.Result{}, r.bind(ctx, v, c)
}

// syncBoundClaim checks that a claim still has its volume.
func (r *reconciler) syncBoundClaim(ctx context.Context, c *corev1.PersistentVolumeClaim) error {
	if c.Spec.VolumeName == "" {
		return r.lose(ctx, c, "ClaimLost", "Bound claim has lost reference to PersistentVolume. "+mayExist)
	}
	v := get[corev1.PersistentVolume](r.volumes, c.Spec.VolumeName)
	if v == nil {
		return r.lose(ctx, c, "ClaimLost", "Bound claim has lost its PersistentVolume. "+mayExist)
	}
	if v.Spec.ClaimRef != nil && !volume.IsVolumeBoundToClaim(v, c) {
		return r.lose(ctx, c, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly")
	}
	if isBound(v, c) {
		return nil
	}
	if !r.takeVolume(v) {
		return errBusy
	}
	defer r.busy.leave(v.Name)
	return r.bind(ctx, v, c)
}

func (r *reconciler) lose(ctx context.Context, c *corev1.PersistentVolumeClaim, reason, message string) error {
	if c.Status.Phase == corev1.ClaimLost {
		return nil
	}
	if _, err := r.setClaimPhase(ctx, c, corev1.ClaimLost, nil); err != nil {
		return err
	}
	r.events.Event(c, corev1.EventTypeWarning, reason, message)
	return nil
}
