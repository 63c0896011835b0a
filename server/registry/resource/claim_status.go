package resource

import (
	"context"
	"slices"
	"uuid"

	resourcev1 "k8s.io/api/resource/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"skiff/server/registry/check"
	"skiff/server/registry/podspec"
)

// deviceID identifies a device, or a share of one.
type deviceID struct{ Driver, Pool, Device, ShareID string }

func idOf(d *resourcev1.AllocatedDeviceStatus) deviceID {
	return deviceID{d.Driver, d.Pool, d.Device, ptr.Deref(d.ShareID, "")}
}

// results returns the allocated devices of a claim.
func results(s *resourcev1.ResourceClaimStatus) []resourcev1.DeviceRequestAllocationResult {
	if s.Allocation == nil {
		return nil
	}
	return s.Allocation.Devices.Results
}

func allocatedIDs(s *resourcev1.ResourceClaimStatus) sets.Set[deviceID] {
	ids := sets.New[deviceID]()
	for _, r := range results(s) {
		ids.Insert(deviceID{r.Driver, r.Pool, r.Device, string(ptr.Deref(r.ShareID, ""))})
	}
	return ids
}

func defaultClaimStatus(s *resourcev1.ResourceClaimStatus) {
	all := results(s)
	for i := range all {
		defaultTolerations(all[i].Tolerations)
		all[i].SkipNodeOperations = nil // off by default
	}
}

// prepareClaimStatus removes what drivers have reported about devices that are no longer allocated.
func prepareClaimStatus(_ context.Context, c, old *resourcev1.ResourceClaim) {
	c.Spec = old.Spec
	metav1.ResetObjectMetaForStatus(&c.ObjectMeta, &old.ObjectMeta)
	gone := allocatedIDs(&old.Status).Difference(allocatedIDs(&c.Status))
	c.Status.Devices = slices.DeleteFunc(c.Status.Devices, func(d resourcev1.AllocatedDeviceStatus) bool { return gone.Has(idOf(&d)) })
}

func (d Deps) validateClaimStatus(ctx context.Context, c, old *resourcev1.ResourceClaim) field.ErrorList {
	v, s, fld := &validator{errs: d.checkStatusPermissions(ctx, c, old)}, &c.Status, field.NewPath("status")
	uid := func(r *resourcev1.ResourceClaimConsumerReference) types.UID { return r.UID }
	set(v, s.ReservedFor, resourcev1.ResourceClaimReservedForMaxSize, fld.Child("reservedFor"), uid, func(r *resourcev1.ResourceClaimConsumerReference, at *field.Path) {
		v.required(r.Resource, at.Child("resource"))
		v.required(r.Name, at.Child("name"))
		v.required(string(r.UID), at.Child("uid"))
	})
	allocated := allocatedIDs(s)
	set(v, s.Devices, unlimited, fld.Child("devices"), idOf, func(d *resourcev1.AllocatedDeviceStatus, at *field.Path) { v.deviceStatus(d, allocated, at) })
	switch {
	case len(s.ReservedFor) > 0 && s.Allocation == nil:
		v.add(field.Forbidden(fld.Child("reservedFor"), "may not be specified when `allocated` is not set"))
	case c.DeletionTimestamp != nil && !sets.New(old.Status.ReservedFor...).HasAll(s.ReservedFor...):
		v.add(field.Forbidden(fld.Child("reservedFor"), "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"))
	}
	switch at := fld.Child("allocation"); {
	case s.Allocation == nil:
	case old.Status.Allocation == nil:
		v.allocation(s.Allocation, namesOf(&c.Spec.Devices), at)
	case len(check.Immutable(s.Allocation, old.Status.Allocation, at)) > 0:
		v.add(field.Invalid(at, nil, apivalidation.FieldImmutableErrorMsg))
	}
	return v.errs
}

func (v *validator) allocation(a *resourcev1.AllocationResult, names requestNames, fld *field.Path) {
	list(v, a.Devices.Results, resourcev1.AllocationResultsMaxSize, fld.Child("devices", "results"), func(r *resourcev1.DeviceRequestAllocationResult, at *field.Path) {
		v.reference(r.Request, names, at.Child("request"))
		v.deviceID(r.Driver, r.Pool, r.Device, (*string)(r.ShareID), at)
		v.bindingConditions(r.BindingConditions, r.BindingFailureConditions, at)
		list(v, r.Tolerations, unlimited, at.Child("tolerations"), v.toleration)
	})
	// Both the class and the claim contribute.
	list(v, a.Devices.Config, 2*resourcev1.DeviceConfigMaxSize, fld.Child("devices", "config"), func(c *resourcev1.DeviceAllocationConfiguration, at *field.Path) {
		v.add(check.OneOf(c.Source, []resourcev1.AllocationConfigSource{resourcev1.AllocationConfigSourceClaim, resourcev1.AllocationConfigSourceClass}, at.Child("source"))...)
		v.references(c.Requests, names, at.Child("requests"))
		v.configuration(&c.DeviceConfiguration, at)
	})
	if a.NodeSelector != nil {
		v.add(podspec.ValidateNodeSelector(a.NodeSelector, false, fld.Child("nodeSelector"))...)
	}
}

func (v *validator) deviceID(driver, pool, device string, share *string, fld *field.Path) {
	v.driver(driver, fld.Child("driver"))
	v.pool(pool, fld.Child("pool"))
	v.label(device, fld.Child("device"))
	if share == nil {
		return
	}
	if id, err := uuid.Parse(*share); err != nil || id.String() != *share {
		v.invalid(fld.Child("shareID"), *share, "must be a lowercase UUID in 8-4-4-4-12 format")
	}
}

func (v *validator) deviceStatus(d *resourcev1.AllocatedDeviceStatus, allocated sets.Set[deviceID], fld *field.Path) {
	v.deviceID(d.Driver, d.Pool, d.Device, d.ShareID, fld)
	if !allocated.Has(idOf(d)) {
		v.invalid(fld, idOf(d), "must be an allocated device in the claim")
	}
	v.fits(len(d.Conditions), resourcev1.AllocatedDeviceStatusMaxConditions, fld.Child("conditions"))
	v.add(metav1validation.ValidateConditions(d.Conditions, fld.Child("conditions"))...)
	if d.Data != nil && len(d.Data.Raw) > 0 {
		v.object(*d.Data, resourcev1.AllocatedDeviceStatusDataMaxLength, fld.Child("data"))
	}
	if n, at := d.NetworkData, fld.Child("networkData"); n != nil {
		v.maxLength(n.InterfaceName, resourcev1.NetworkDeviceDataInterfaceNameMaxLength, at.Child("interfaceName"))
		v.maxLength(n.HardwareAddress, resourcev1.NetworkDeviceDataHardwareAddressMaxLength, at.Child("hardwareAddress"))
		set(v, n.IPs, resourcev1.NetworkDeviceDataMaxIPs, at.Child("ips"), itself, func(ip *string, at *field.Path) {
			v.add(utilvalidation.IsValidInterfaceAddress(at, *ip)...)
		})
	}
}
