package dynamicresources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	resourcelisters "k8s.io/client-go/listers/resource/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"skiff/internal/kube/devicetaint"
	"skiff/internal/kube/featuregate"
	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

// features are the allocator's feature gates.
var features = func() structured.Features {
	on := featuregate.Gates{}.Enabled
	return structured.Features{
		AdminAccess: on("DRAAdminAccess"), ConsumableCapacity: on("DRAConsumableCapacity"), DeviceTaints: on("DRADeviceTaints"),
		DeviceBindingAndStatus: on("DRADeviceBindingConditions"), FractionalCapacityRange: on("DRAFractionalCapacityRange"),
		PartitionableDevices: on("DRAPartitionableDevices"), PrioritizedList: on("DRAPrioritizedList"),
	}
}()

// maxExpressions is the number of compiled selectors that are kept: as many as a request and its class can
// have, because the allocator asks for each of them again for every device.
const maxExpressions = 2 * resourcev1.DeviceSelectorsMaxSize

// cluster is what the plugin knows about devices. Only the scheduling loop sets its fields.
type cluster struct {
	factory informers.Factory
	notify  func(framework.ClusterEvent)
	// removals remove the event handlers.
	removals []func()

	// classes is nil before watchClasses, and the other fields before watchDevices.
	classes     resourcelisters.DeviceClassLister
	claims      *claimCache
	expressions *cel.Cache
	// tainted caches the result of taintedSlices, until outdated is set.
	tainted  []*resourcev1.ResourceSlice
	outdated atomic.Bool
}

// Watch implements framework.WatchingPlugin.
func (c *cluster) Watch(notify func(framework.ClusterEvent)) (stop func()) {
	c.notify = notify
	return func() {
		for _, remove := range c.removals {
			remove()
		}
	}
}

// watchClasses starts the informer of classes. A cluster that only has device plugins needs no others.
func (c *cluster) watchClasses(ctx context.Context) error {
	if c.classes != nil {
		return nil
	}
	classes := c.factory.DeviceClasses()
	if err := c.handle(ctx, classes.Informer(), func(old, now any) {
		c.notify(framework.ClusterEvent{Action: framework.DeviceClassChanged, Old: old, New: now})
	}); err != nil {
		return fmt.Errorf("watch device classes: %w", err)
	}
	c.classes = classes.Lister()
	return nil
}

// watchDevices starts all informers.
func (c *cluster) watchDevices(ctx context.Context, client kubernetes.Interface) error {
	if c.claims != nil {
		return nil
	}
	claims := newClaimCache(client)
	onClaim := func(old, now any) {
		claims.observe(old, now)
		c.notify(framework.ClusterEvent{Action: framework.ResourceClaimChanged, Old: old, New: now})
	}
	onDevices := func(_, _ any) {
		c.outdated.Store(true)
		c.notify(framework.ClusterEvent{Action: framework.DevicesChanged})
	}
	if err := errors.Join(
		c.watchClasses(ctx),
		c.handle(ctx, c.factory.ResourceClaims().Informer(), onClaim),
		c.handle(ctx, c.factory.ResourceSlices().Informer(), onDevices),
		c.handle(ctx, c.factory.DeviceTaintRules().Informer(), onDevices),
	); err != nil {
		return fmt.Errorf("watch devices: %w", err)
	}
	c.claims, c.expressions = claims, cel.NewCache(maxExpressions, cel.Features{EnableConsumableCapacity: features.ConsumableCapacity})
	return nil
}

// handle starts an informer and returns when changed has been called for all its objects. old is nil for
// an added object, now for a deleted one.
func (c *cluster) handle(ctx context.Context, informer cache.SharedIndexInformer, changed func(old, now any)) error {
	if err := c.factory.Require(ctx); err != nil {
		return err
	}
	handler, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { changed(nil, o) },
		UpdateFunc: changed,
		DeleteFunc: func(o any) {
			old, _ := informers.Deleted[any](o)
			changed(old, nil)
		},
	})
	if err != nil {
		return err
	}
	c.removals = append(c.removals, func() { _ = informer.RemoveEventHandler(handler) })
	if !cache.WaitFor(ctx, "", handler.HasSyncedChecker()) {
		return ctx.Err()
	}
	return nil
}

// newAllocator returns an allocator for the devices that are free now.
func (c *cluster) newAllocator(ctx context.Context) (structured.Allocator, error) {
	if c.outdated.Swap(false) {
		c.tainted = c.taintedSlices()
	}
	return structured.NewAllocator(ctx, features, c.claims.allocatedState(), classLister{c.classes}, c.tainted, c.expressions)
}

// taintedSlices returns all slices, with the taints of the DeviceTaintRules added to their devices.
func (c *cluster) taintedSlices() []*resourcev1.ResourceSlice {
	all, _ := c.factory.ResourceSlices().Lister().List(labels.Everything()) // fails only if the cache has other objects
	rules, _ := c.factory.DeviceTaintRules().Lister().List(labels.Everything())
	slices.SortFunc(all, func(a, b *resourcev1.ResourceSlice) int { return cmp.Compare(a.Name, b.Name) })
	for i, slice := range all {
		for _, rule := range rules {
			for j := range slice.Spec.Devices {
				if !devicetaint.Selects(rule, slice.Spec.Driver, slice.Spec.Pool.Name, slice.Spec.Devices[j].Name) {
					continue
				}
				if all[i] == slice {
					all[i] = slice.DeepCopy()
				}
				all[i].Spec.Devices[j].Taints = append(all[i].Spec.Devices[j].Taints, rule.Spec.Taint)
			}
		}
	}
	return all
}

// classLister implements structured.DeviceClassLister.
type classLister struct {
	resourcelisters.DeviceClassLister
}

func (l classLister) List() ([]*resourcev1.DeviceClass, error) {
	return l.DeviceClassLister.List(labels.Everything())
}
