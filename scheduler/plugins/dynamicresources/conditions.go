package dynamicresources

import (
	"context"
	"fmt"
	"slices"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// bindingTimeout is the time that a driver has from the allocation to fulfill the binding conditions of
// its devices, for example to attach them to the node (KEP-5007).
const bindingTimeout = 10 * time.Minute

func hasNoBindingConditions(claim *resourcev1.ResourceClaim) bool {
	return !slices.ContainsFunc(claim.Status.Allocation.Devices.Results, func(d resourcev1.DeviceRequestAllocationResult) bool {
		return len(d.BindingConditions) > 0
	})
}

// isReadyForBinding reports whether the binding conditions of an allocated claim are fulfilled. It returns
// an error if they will not be.
func isReadyForBinding(claim *resourcev1.ResourceClaim) (bool, error) {
	ready, allocation := true, claim.Status.Allocation
	for i := range allocation.Devices.Results {
		device := &allocation.Devices.Results[i]
		conditions := conditionsOf(claim, device)
		for _, failure := range device.BindingFailureConditions {
			if c := meta.FindStatusCondition(conditions, failure); c != nil && c.Status == metav1.ConditionTrue {
				return false, fmt.Errorf("device binding failed: claim=%s, reason=%s, message=%q", claim.Name, c.Reason, c.Message)
			}
		}
		for _, required := range device.BindingConditions {
			ready = ready && meta.IsStatusConditionTrue(conditions, required)
		}
	}
	if at := allocation.AllocationTimestamp; !ready && at != nil && time.Since(at.Time) >= bindingTimeout {
		return false, bindingTimeoutError(claim)
	}
	return ready, nil
}

func bindingTimeoutError(claim *resourcev1.ResourceClaim) error {
	return fmt.Errorf("device binding timeout: claim=%s", claim.Name)
}

// conditionsOf returns what the driver has reported about a device.
func conditionsOf(claim *resourcev1.ResourceClaim, d *resourcev1.DeviceRequestAllocationResult) []metav1.Condition {
	for _, s := range claim.Status.Devices {
		if s.Driver == d.Driver && s.Pool == d.Pool && s.Device == d.Device && ptr.Equal(s.ShareID, (*string)(d.ShareID)) {
			return s.Conditions
		}
	}
	return nil
}

// waitForBindingConditions returns when all claims are ready, or one of them will not be.
func (p *Plugin) waitForBindingConditions(ctx context.Context, reserved []*resourcev1.ResourceClaim) error {
	limit := time.Now().Add(bindingTimeout)
	for {
		changed, deadline := p.claims.nextChange(), limit
		var late *resourcev1.ResourceClaim
		for _, seen := range reserved {
			claim := p.claims.get(keyOf(seen))
			if claim == nil || claim.UID != seen.UID || !sameAllocation(claim.Status.Allocation, seen.Status.Allocation) {
				return fmt.Errorf("claim %s got deallocated elsewhere in the meantime", keyOf(seen))
			}
			if ready, err := isReadyForBinding(claim); err != nil {
				return err
			} else if ready {
				continue
			}
			if at := claim.Status.Allocation.AllocationTimestamp; at != nil && at.Add(bindingTimeout).Before(deadline) {
				late, deadline = claim, at.Add(bindingTimeout)
			} else if late == nil {
				late = claim
			}
		}
		if late == nil {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(time.Until(deadline)):
			return bindingTimeoutError(late)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
