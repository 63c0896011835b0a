// Package dynamicresources provides the plugin that allocates devices to the ResourceClaims of pods
// (KEP-4381), and to their requests for extended resources that a DeviceClass provides (KEP-5004).
//
//	PreFilter   reads the claims, and which devices are in use
//	Filter      finds devices on a node, with upstream's allocator
//	PostFilter  deallocates a claim that ties the pod to nodes on which it cannot run
//	Score       prefers nodes that have the first choices of prioritized lists
//	Reserve     keeps the devices from other pods until the allocation is written
//	PreBind     writes allocations and reservations, and waits for binding conditions
//
// The plugin's informers start with the first pod that needs them.
package dynamicresources

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/dynamic-resource-allocation/structured"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

const name = "DynamicResources"

// Recorder writes events about pods.
type Recorder interface {
	Eventf(regarding runtime.Object, eventType, reason, action, format string, args ...any)
}

// Plugin is the DynamicResources plugin.
type Plugin struct {
	client   kubernetes.Interface
	recorder Recorder
	cluster
	budgets budgets
}

// New returns the plugin. It requests no informers from the factory yet.
func New(client kubernetes.Interface, factory informers.Factory, recorder Recorder) *Plugin {
	return &Plugin{client: client, recorder: recorder, factory: factory, notify: func(framework.ClusterEvent) {}}
}

// Name implements framework.Plugin.
func (*Plugin) Name() string { return name }

// cycle is the plugin's state for a pod that needs devices.
type cycle struct {
	// allocated and pending are the claims in the pod's spec with and without an allocation.
	allocated []*allocatedClaim
	pending   []*resourcev1.ResourceClaim
	classes   framework.DeviceClasses
	// allocator is nil if there is nothing to allocate.
	allocator structured.Allocator
	// plans contains the result of Filter for each feasible node.
	plans map[string]*plan
	// timedOut is set when the time for the search is used up.
	timedOut bool
	// chosen is the plan that Reserve has put into effect.
	chosen *plan
	// wrote is set when PreBind has begun.
	wrote bool
}

type allocatedClaim struct {
	*resourcev1.ResourceClaim
	// nodes is nil if all nodes can use the devices.
	nodes *nodeaffinity.NodeSelector
	// inTheWay is set if a node was rejected because of this claim.
	inTheWay bool
}

// plan contains the allocations that a pod would get on a node.
type plan struct {
	// claims contains the pending claims, followed by that for extended resources if there are mappings.
	claims []*resourcev1.ResourceClaim
	// results has an element for each claim.
	results  []resourcev1.AllocationResult
	mappings []corev1.ContainerExtendedResourceRequest
}

func cycleOf(state *framework.CycleState) *cycle { return framework.Read[*cycle](state, name) }

// reject returns a rejection. Preemption does not free devices.
func reject(format string, args ...any) *framework.Status {
	return framework.NewStatus(framework.UnschedulableAndUnresolvable, fmt.Sprintf(format, args...))
}

// skip is the result for pods without devices. Its Plugin is set, so the framework does not change it.
var skip = &framework.Status{Code: framework.Skip, Plugin: name}

// PreEnqueue implements framework.PreEnqueuePlugin. A pod waits silently until its claims have been
// created from their templates.
func (*Plugin) PreEnqueue(pod *corev1.Pod) *framework.Status {
	for i := range pod.Spec.ResourceClaims {
		if _, _, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i]); err != nil {
			return reject("%v", err)
		}
	}
	return nil
}

// PreFilter implements framework.PreFilterPlugin.
func (p *Plugin) PreFilter(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) (map[string]bool, *framework.Status) {
	classes, err := p.classesFor(ctx, pod)
	if err != nil {
		return nil, framework.AsStatus(err)
	}
	if len(pod.Pod.Spec.ResourceClaims) == 0 && len(classes) == 0 {
		return nil, skip
	}
	if err := p.watchDevices(ctx, p.client); err != nil {
		return nil, framework.AsStatus(err)
	}
	p.claims.verify(ctx)
	c := &cycle{classes: classes, plans: map[string]*plan{}}
	if status := p.readClaims(ctx, c, pod.Pod); status != nil {
		return nil, status
	}
	if len(classes) > 0 {
		state.Write(framework.DeviceClassesKey, classes)
		if err := p.deleteLeftovers(ctx, pod.Pod); err != nil {
			return nil, framework.AsStatus(err)
		}
	}
	if len(c.pending) > 0 || len(classes) > 0 {
		if c.allocator, err = p.newAllocator(ctx); err != nil {
			return nil, framework.AsStatus(err)
		}
	}
	state.Write(name, c)
	return nil, nil
}

// readClaims adds the claims in the pod's spec to the cycle.
func (p *Plugin) readClaims(ctx context.Context, c *cycle, pod *corev1.Pod) *framework.Status {
	var seen []string
	for i := range pod.Spec.ResourceClaims {
		claimName, mustOwn, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i])
		if err != nil {
			return reject("%v", err)
		}
		if claimName == nil || slices.Contains(seen, *claimName) {
			continue
		}
		seen = append(seen, *claimName)
		claim, err := p.claims.find(ctx, pod.Namespace, *claimName)
		switch {
		case err != nil:
			return framework.AsStatus(err)
		case claim == nil:
			return reject("could not find ResourceClaim %q", pod.Namespace+"/"+*claimName)
		case claim.DeletionTimestamp != nil:
			return reject("resourceclaim %q is being deleted", claim.Name)
		}
		if err := resourceclaim.IsForPod(pod, claim, false); mustOwn && err != nil {
			return reject("%v", err)
		}
		if status := p.addClaim(c, pod, claim); status != nil {
			return status
		}
	}
	return nil
}

func (p *Plugin) addClaim(c *cycle, pod *corev1.Pod, claim *resourcev1.ResourceClaim) *framework.Status {
	if claim.Status.Allocation == nil {
		if p.claims.isInFlight(claim.UID) {
			return reject("resource claim %s is in the process of being allocated", keyOf(claim))
		}
		c.pending = append(c.pending, claim)
		return p.checkClasses(claim)
	}
	if isFull(claim) && !resourceclaim.IsReservedForPod(pod, claim, false) {
		return reject("resourceclaim in use")
	}
	a := &allocatedClaim{ResourceClaim: claim}
	if selector := claim.Status.Allocation.NodeSelector; selector != nil {
		var err error
		if a.nodes, err = nodeaffinity.NewNodeSelector(selector); err != nil {
			return framework.AsStatus(fmt.Errorf("node selector of claim %s: %w", keyOf(claim), err))
		}
	}
	c.allocated = append(c.allocated, a)
	return nil
}

func isFull(claim *resourcev1.ResourceClaim) bool {
	return len(claim.Status.ReservedFor) >= resourcev1.ResourceClaimReservedForMaxSize
}

// checkClasses rejects a claim that names a missing class, which would be an error for the allocator.
func (p *Plugin) checkClasses(claim *resourcev1.ResourceClaim) *framework.Status {
	check := func(request, class string) *framework.Status {
		if _, err := p.classes.Get(class); err != nil {
			return reject("request %s: device class %s does not exist", request, class)
		}
		return nil
	}
	for _, r := range claim.Spec.Devices.Requests {
		if r.Exactly != nil {
			if status := check(r.Name, r.Exactly.DeviceClassName); status != nil {
				return status
			}
		}
		for _, sub := range r.FirstAvailable {
			if status := check(r.Name+"/"+sub.Name, sub.DeviceClassName); status != nil {
				return status
			}
		}
	}
	return nil
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (*Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	const always = framework.NodeAdded | framework.NodeLabelsChanged | framework.NodeAllocatableChanged | framework.PodUpdated |
		framework.DeviceClassChanged | framework.DevicesChanged
	if ev.Action&framework.ResourceClaimChanged == 0 {
		return ev.Action&always != 0
	}
	old, _ := ev.Old.(*resourcev1.ResourceClaim)
	now, _ := ev.New.(*resourcev1.ResourceClaim)
	if old != nil && old.Status.Allocation != nil && (now == nil || !sameAllocation(old.Status.Allocation, now.Status.Allocation)) {
		return true // its devices are free
	}
	if now == nil || now.Namespace != pod.Pod.Namespace {
		return false
	}
	for claimName := range resourceclaim.PodClaims(pod.Pod) {
		if claimName == now.Name {
			return true
		}
	}
	return false
}
