// Package devicetaint tells the scheduler and the eviction controller which devices a DeviceTaintRule
// applies to (KEP-5055).
package devicetaint

import (
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"
)

// Selects reports whether the rule applies to a device. A rule without a selector applies to none.
func Selects(rule *resourcev1.DeviceTaintRule, driver, pool, device string) bool {
	s := rule.Spec.DeviceSelector
	return s != nil && ptr.Deref(s.Driver, driver) == driver && ptr.Deref(s.Pool, pool) == pool && ptr.Deref(s.Device, device) == device
}
