package dynamicresources

import (
	"context"
	"fmt"
	"sync"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/utils/keymutex"
	"k8s.io/utils/ptr"
)

// verifyAfter is the time after which a claim that the informer has not reported is read again.
const verifyAfter = 10 * time.Second

// claimCache knows which devices are in use. An allocation is in inFlight from Reserve until the response
// to its write is in claims, so that there is no moment at which its devices seem free, however late the
// informer is.
type claimCache struct {
	client kubernetes.Interface
	// writing keeps pods that share a claim from running into conflicts with each other.
	writing keymutex.KeyMutex

	mu sync.Mutex
	// claims has the newest known version of each claim, from the informer or from a response.
	claims map[types.NamespacedName]*resourcev1.ResourceClaim
	// unconfirmed has the time of the response for claims that the informer has not reported. It may
	// never do so, or may have reported their deletion already.
	unconfirmed map[types.NamespacedName]time.Time
	// inFlight is keyed by the UID of the claim.
	inFlight map[types.UID]*resourcev1.AllocationResult
	// changed is closed with the next change of a claim. It is nil if nobody waits.
	changed chan struct{}
}

func newClaimCache(client kubernetes.Interface) *claimCache {
	return &claimCache{
		client: client, writing: keymutex.NewHashed(64),
		claims: map[types.NamespacedName]*resourcev1.ResourceClaim{}, unconfirmed: map[types.NamespacedName]time.Time{},
		inFlight: map[types.UID]*resourcev1.AllocationResult{},
	}
}

func keyOf(claim *resourcev1.ResourceClaim) types.NamespacedName {
	return types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}
}

func isNewer(a, b *resourcev1.ResourceClaim) bool {
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err == nil && order > 0
}

// sameAllocation ignores the time, which is added when an allocation is written.
func sameAllocation(a, b *resourcev1.AllocationResult) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	return equality.Semantic.DeepEqual(a.Devices.Results, b.Devices.Results) && equality.Semantic.DeepEqual(a.NodeSelector, b.NodeSelector)
}

// observe takes an event of the informer.
func (c *claimCache) observe(old, now any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	claim, exists := now.(*resourcev1.ResourceClaim)
	if !exists {
		if claim, _ = old.(*resourcev1.ResourceClaim); claim == nil {
			return
		}
	}
	key := keyOf(claim)
	known := c.claims[key]
	if known != nil && known.UID != claim.UID && isNewer(known, claim) {
		return // about a previous claim of this name
	}
	delete(c.unconfirmed, key)
	switch {
	case !exists:
		c.put(key, nil)
	case known == nil || !isNewer(known, claim):
		c.put(key, claim)
	}
}

// assume takes a claim from a response of the API server.
func (c *claimCache) assume(claim *resourcev1.ResourceClaim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := keyOf(claim)
	known := c.claims[key]
	if known != nil && !isNewer(claim, known) {
		return
	}
	if known == nil || known.UID != claim.UID {
		c.unconfirmed[key] = time.Now()
	}
	c.put(key, claim)
}

// put stores a claim, or removes it if it is nil. The caller holds c.mu.
func (c *claimCache) put(key types.NamespacedName, claim *resourcev1.ResourceClaim) {
	if c.claims[key] = claim; claim == nil {
		delete(c.claims, key)
		delete(c.unconfirmed, key)
	}
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// get returns nil for an unknown claim.
func (c *claimCache) get(key types.NamespacedName) *resourcev1.ResourceClaim {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claims[key]
}

// find is like get, but also finds a claim that was created a moment ago.
func (c *claimCache) find(ctx context.Context, namespace, name string) (*resourcev1.ResourceClaim, error) {
	key := types.NamespacedName{Namespace: namespace, Name: name}
	if claim := c.get(key); claim != nil {
		return claim, nil
	}
	return c.refresh(ctx, key)
}

// refresh reads a claim from the API server. It returns nil if the claim does not exist.
func (c *claimCache) refresh(ctx context.Context, key types.NamespacedName) (*resourcev1.ResourceClaim, error) {
	before := c.get(key)
	claim, err := c.client.ResourceV1().ResourceClaims(key.Namespace).Get(ctx, key.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if before != nil && c.claims[key] == before {
			c.put(key, nil)
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("get claim %s: %w", key, err)
	}
	c.assume(claim)
	return claim, nil
}

// verify removes unconfirmed claims that no longer exist.
func (c *claimCache) verify(ctx context.Context) {
	var due []types.NamespacedName
	c.mu.Lock()
	for key, since := range c.unconfirmed {
		if time.Since(since) >= verifyAfter {
			due, c.unconfirmed[key] = append(due, key), time.Now()
		}
	}
	c.mu.Unlock()
	for _, key := range due {
		_, _ = c.refresh(ctx, key) // a later cycle tries again
	}
}

// filter returns the claims for which keep is true.
func (c *claimCache) filter(keep func(*resourcev1.ResourceClaim) bool) (list []*resourcev1.ResourceClaim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, claim := range c.claims {
		if keep(claim) {
			list = append(list, claim)
		}
	}
	return list
}

// nextChange returns a channel that is closed when any claim changes.
func (c *claimCache) nextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.changed
}

func (c *claimCache) isInFlight(claim types.UID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inFlight[claim] != nil
}

func (c *claimCache) addInFlight(claim types.UID, result *resourcev1.AllocationResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight[claim] = result
}

// removeInFlight undoes addInFlight, and reports whether that was necessary.
func (c *claimCache) removeInFlight(claim types.UID, result *resourcev1.AllocationResult) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inFlight[claim] != result {
		return false
	}
	delete(c.inFlight, claim)
	return true
}

// allocatedState returns the devices and the shares of devices that are in use.
func (c *claimCache) allocatedState() structured.AllocatedState {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := structured.AllocatedState{
		AllocatedDevices:         make(sets.Set[structured.DeviceID], len(c.claims)),
		AllocatedSharedDeviceIDs: sets.New[structured.SharedDeviceID](),
		AggregatedCapacity:       structured.NewConsumedCapacityCollection(),
	}
	for _, claim := range c.claims {
		addAllocation(state, claim.Status.Allocation)
	}
	for _, result := range c.inFlight {
		addAllocation(state, result)
	}
	return state
}

// addAllocation can be called twice for an allocation, because each share has an ID.
func addAllocation(state structured.AllocatedState, allocation *resourcev1.AllocationResult) {
	if allocation == nil {
		return
	}
	for i := range allocation.Devices.Results {
		d := &allocation.Devices.Results[i]
		if ptr.Deref(d.AdminAccess, false) {
			continue // it does not take the device from others
		}
		id := structured.MakeDeviceID(d.Driver, d.Pool, d.Device)
		if d.ShareID == nil {
			state.AllocatedDevices.Insert(id)
		} else if share := structured.MakeSharedDeviceID(id, d.ShareID); !state.AllocatedSharedDeviceIDs.Has(share) {
			state.AllocatedSharedDeviceIDs.Insert(share)
			state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, d.ConsumedCapacity))
		}
	}
}
