package dynamicresources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"skiff/scheduler/framework"
)

// maxConflicts is how often a write is repeated because a controller or a driver changed the claim.
const maxConflicts = 5

// Reserve implements framework.ReservePlugin.
func (p *Plugin) Reserve(_ context.Context, state *framework.CycleState, _ *framework.PodInfo, node string) *framework.Status {
	c := cycleOf(state)
	if c == nil {
		return nil
	}
	// A pod may wait for minutes, and does not need the rest.
	c.chosen, c.plans, c.allocator = c.plans[node], nil, nil
	for i, claim := range c.chosen.claims {
		p.claims.addInFlight(claim.UID, &c.chosen.results[i])
	}
	return nil
}

// PreBind implements framework.PreBindPlugin.
func (p *Plugin) PreBind(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, node string) (func(context.Context) *framework.Status, *framework.Status) {
	c := cycleOf(state)
	if c == nil {
		return nil, nil
	}
	c.wrote = true
	var reserved []*resourcev1.ResourceClaim
	for _, a := range c.allocated {
		claim, err := p.reserve(ctx, pod.Pod, a.ResourceClaim, nil)
		if err != nil {
			return nil, framework.AsStatus(err)
		}
		reserved = append(reserved, claim)
	}
	for i, planned := range c.chosen.claims {
		var claim *resourcev1.ResourceClaim
		var err error
		if i < len(c.pending) {
			claim, err = p.reserve(ctx, pod.Pod, planned, &c.chosen.results[i])
		} else {
			claim, err = p.createExtendedClaim(ctx, pod.Pod, planned, &c.chosen.results[i], c.chosen.mappings)
		}
		if err != nil {
			return nil, framework.AsStatus(err)
		}
		p.claims.removeInFlight(planned.UID, &c.chosen.results[i])
		reserved = append(reserved, claim)
	}
	if reserved = slices.DeleteFunc(reserved, hasNoBindingConditions); len(reserved) == 0 {
		return nil, nil
	}
	p.recorder.Eventf(pod.Pod, corev1.EventTypeNormal, "BindingConditionsPending", "Scheduling", "waiting for binding conditions for device on node %s", node)
	return func(ctx context.Context) *framework.Status {
		return framework.AsStatus(p.waitForBindingConditions(ctx, reserved))
	}, nil
}

// reserve reserves a claim for the pod. It writes the allocation as well, unless that is nil because the
// claim had one when the node was chosen.
func (p *Plugin) reserve(ctx context.Context, pod *corev1.Pod, seen *resourcev1.ResourceClaim, allocation *resourcev1.AllocationResult) (*resourcev1.ResourceClaim, error) {
	key := keyOf(seen)
	return p.update(ctx, seen, func(claim *resourcev1.ResourceClaim) (*resourcev1.ResourceClaim, error) {
		client := p.client.ResourceV1().ResourceClaims(claim.Namespace)
		switch {
		case claim.DeletionTimestamp != nil:
			return nil, fmt.Errorf("claim %s %w", key, errDeleted)
		case allocation != nil && claim.Status.Allocation != nil:
			return nil, fmt.Errorf("claim %s got allocated elsewhere in the meantime", key)
		case allocation == nil && !sameAllocation(claim.Status.Allocation, seen.Status.Allocation):
			return nil, fmt.Errorf("claim %s got deallocated elsewhere in the meantime", key)
		case resourceclaim.IsReservedForPod(pod, claim, false):
			// The write changes nothing, but fails if the claim is outdated.
		default:
			claim.Status.ReservedFor = append(claim.Status.ReservedFor, resourcev1.ResourceClaimConsumerReference{Resource: "pods", Name: pod.Name, UID: pod.UID})
		}
		if allocation != nil {
			if !slices.Contains(claim.Finalizers, resourcev1.Finalizer) {
				claim.Finalizers = append(claim.Finalizers, resourcev1.Finalizer)
				updated, err := client.Update(ctx, claim, metav1.UpdateOptions{})
				if err != nil {
					return nil, fmt.Errorf("add finalizer to claim %s: %w", key, err)
				}
				claim.ResourceVersion = updated.ResourceVersion
			}
			claim.Status.Allocation = allocation.DeepCopy()
			claim.Status.Allocation.AllocationTimestamp = new(metav1.NewTime(time.Now()))
		}
		claim, err := client.UpdateStatus(ctx, claim, metav1.UpdateOptions{})
		if err != nil {
			return nil, fmt.Errorf("add reservation to claim %s: %w", key, err)
		}
		return claim, nil
	})
}

var errDeleted = errors.New("got deleted in the meantime")

// update calls write with a copy of the newest version of a claim, again after a conflict, and returns the
// written claim. It never returns a NotFound error, which the scheduler takes to mean that the pod is gone.
func (p *Plugin) update(ctx context.Context, seen *resourcev1.ResourceClaim, write func(*resourcev1.ResourceClaim) (*resourcev1.ResourceClaim, error)) (*resourcev1.ResourceClaim, error) {
	key := keyOf(seen)
	p.claims.writing.LockKey(key.String())
	defer func() { _ = p.claims.writing.UnlockKey(key.String()) }() // it cannot fail
	claim := p.claims.get(key)
	for conflicts := 0; claim != nil && claim.UID == seen.UID; conflicts++ {
		written, err := write(claim.DeepCopy())
		if err == nil {
			p.claims.assume(written)
			return written, nil
		}
		if apierrors.IsNotFound(err) {
			break
		}
		if !apierrors.IsConflict(err) || conflicts == maxConflicts {
			return nil, err
		}
		if claim, err = p.claims.refresh(ctx, key); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("claim %s %w", key, errDeleted)
}

// Unreserve implements framework.ReservePlugin. Allocations that were written stay for the next attempt.
func (p *Plugin) Unreserve(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, _ string) {
	c := cycleOf(state)
	if c == nil || c.chosen == nil {
		return
	}
	if c.wrote {
		if err := p.undoPreBind(ctx, c, pod.Pod); err != nil && ctx.Err() == nil && !errors.Is(err, errBound) {
			slog.Warn("cannot release the resource claims of a pod that was not bound", "pod", pod.Pod.Namespace+"/"+pod.Pod.Name, "err", err)
		}
	}
	freed := false
	for i, claim := range c.chosen.claims {
		freed = p.claims.removeInFlight(claim.UID, &c.chosen.results[i]) || freed
	}
	if freed {
		p.notify(framework.ClusterEvent{Action: framework.DevicesChanged})
	}
}

// undoPreBind removes the pod's reservations, and its claim for extended resources.
func (p *Plugin) undoPreBind(ctx context.Context, c *cycle, pod *corev1.Pod) error {
	claims := append(slices.Clone(c.pending), p.leftovers(pod)...)
	for _, a := range c.allocated {
		claims = append(claims, a.ResourceClaim)
	}
	// A write that failed may have had its effect, and then its devices must not seem free.
	for _, claim := range claims {
		if _, err := p.claims.refresh(ctx, keyOf(claim)); err != nil {
			return err
		}
	}
	if err := p.checkUnbound(ctx, pod); err != nil {
		return err
	}
	var errs []error
	for _, claim := range claims {
		errs = append(errs, p.release(ctx, pod, claim))
	}
	return errors.Join(errs...)
}

var errBound = errors.New("the pod has been bound")

// checkUnbound returns nil if the pod does not use its devices. A binding that failed may have had its
// effect nevertheless.
func (p *Plugin) checkUnbound(ctx context.Context, pod *corev1.Pod) error {
	live, err := p.client.CoreV1().Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err == nil && live.UID == pod.UID && live.Spec.NodeName != "":
		return errBound
	}
	return err
}

// release removes the reservation of a pod that is not bound. It deletes the pod's claim for extended
// resources, whose requests depend on the node.
func (p *Plugin) release(ctx context.Context, pod *corev1.Pod, seen *resourcev1.ResourceClaim) error {
	client := p.client.ResourceV1().ResourceClaims(seen.Namespace)
	extended := isExtendedClaimOf(pod, seen)
	_, err := p.update(ctx, seen, func(claim *resourcev1.ResourceClaim) (*resourcev1.ResourceClaim, error) {
		if !resourceclaim.IsReservedForPod(pod, claim, false) {
			return claim, nil
		}
		if claim.Status.ReservedFor = withoutPod(claim.Status.ReservedFor, pod); extended && len(claim.Status.ReservedFor) == 0 {
			claim.Status = resourcev1.ResourceClaimStatus{}
		}
		return client.UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	})
	if err == nil && extended {
		err = client.Delete(ctx, seen.Name, *metav1.NewPreconditionDeleteOptions(string(seen.UID)))
	}
	if err == nil || errors.Is(err, errDeleted) || apierrors.IsNotFound(err) {
		return nil
	}
	return fmt.Errorf("release claim %s: %w", keyOf(seen), err)
}

func withoutPod(consumers []resourcev1.ResourceClaimConsumerReference, pod *corev1.Pod) []resourcev1.ResourceClaimConsumerReference {
	return slices.DeleteFunc(slices.Clone(consumers), func(c resourcev1.ResourceClaimConsumerReference) bool { return c.UID == pod.UID })
}
