package api

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/host/memory"
	"skiff/server/admission"
	"skiff/server/api/jsonlimit"
	"skiff/server/api/weight"
	"skiff/server/registry"
)

const (
	// decodedCopies is about how many times its weight an object takes during a write: defaults, managed fields,
	// errors, the old object and the response.
	decodedCopies = 4
	// lightBody is the weight up to which the number of seats is enough of a limit.
	lightBody = 32 << 10
	// heavyBody is the weight from which the requests of this process take turns, one for each memoryPerTurn of
	// Config.MaxMemory. Controllers copy a tenant's template many times at once.
	heavyBody, memoryPerTurn = 512 << 10, 32 << 20
	// spikeWeight is the weight from which the requests for a Heavy resource take turns, whoever sends them. Each needs
	// five times that, and installers apply many definitions at once.
	spikeWeight = 1 << 20
	// typeMemory limits the types of custom resources that are not in steady use, in bytes.
	typeMemory = 2 << 20
	// maxYAML is higher than other limits, because weight.YAML overestimates long strings.
	maxYAML = 2 * weight.MaxUntyped
)

// weigh must be called before something of weight n is decoded. It returns an error if that exceeds the limit,
// or the user's share of memory. What this process sends was derived from stored objects, and is weighed
// when it is stored.
func (c *call) weigh(n, limit int64) error {
	if c.endpoint != nil {
		limit = c.endpoint.res.MaxWeight(limit)
	}
	if c.remote && n > limit {
		return registry.TooHeavy("the request body", limit)
	}
	return c.reserveWeight(n)
}

// reserveWeight reserves the memory to work on an object. Even a tiny patch needs that.
func (c *call) reserveWeight(n int64) error {
	heavy := c.endpoint != nil && c.endpoint.res.Heavy
	if heavy { // the small ones too, or their garbage would double what the large ones have left in the store's history
		c.spike()
	}
	switch {
	case heavy && n > spikeWeight:
		if err := c.awaitTurn(c.s.spikeTurn); err != nil || !c.remote {
			return err
		}
	case !heavy && !c.remote && n > heavyBody:
		return c.awaitTurn(c.s.turns)
	}
	if n <= lightBody {
		return nil
	}
	if !c.transient.addOrAlone(decodedCopies * (n - c.weight)) {
		return c.tooMany()
	}
	c.weight = max(c.weight, n)
	return nil
}

// awaitTurn waits until a heavy request may continue. It keeps its turn until it responds.
func (c *call) awaitTurn(turns chan struct{}) error {
	if c.turn != nil {
		return nil
	}
	select {
	case turns <- struct{}{}:
		c.turn = turns
		return nil
	case <-c.ctx.Done():
		return c.tooMany()
	}
}

func (c *call) endTurn() {
	if c.turn != nil {
		<-c.turn
		c.turn = nil
	}
}

// spike makes the rest of the request a memory.Spike.
func (c *call) spike() {
	if c.endSpike == nil {
		c.endSpike = memory.Spike()
	}
}

// endHeavyWork ends the request's turn and its spike.
func (c *call) endHeavyWork() {
	if c.endTurn(); c.endSpike != nil {
		c.endSpike()
		c.endSpike = nil
	}
}

// weighJSON calls weigh for JSON that is decoded into obj, or into maps if obj is nil.
func (c *call) weighJSON(data []byte, obj runtime.Object) error {
	return c.weigh(jsonlimit.Weigh(data, obj))
}

// weighPatch weighs a patch, which is decoded into maps, and then becomes part of an object.
func (p *patcher) weighPatch(data []byte) error {
	if err := p.c.weighJSON(data, nil); err != nil {
		return err
	}
	return p.c.weighJSON(data, p.new())
}

// weighPatched weighs the result of a patch. An object from before there was a limit can still be patched.
func (p *patcher) weighPatched(before, after []byte) error {
	n, limit := jsonlimit.Weigh(after, p.new())
	if n > limit {
		was, _ := jsonlimit.Weigh(before, p.new())
		limit = max(limit, was)
	}
	return p.c.weigh(n, limit)
}

// limited reports whether a write is rejected if it makes its object or namespace too heavy. Deleting has to
// work, the cluster needs its own Service, and what nodes and controllers report has already happened.
func (c *call) limited(op admission.Operation, name string) bool {
	switch {
	case op == admission.Delete:
		return false
	case c.info.Subresource == "status":
		return c.remote && !slices.Contains(c.user.GetGroups(), user.NodesGroup)
	}
	return c.remote || c.info.Namespace != metav1.NamespaceDefault || name != "kubernetes"
}

// weighCBOR weighs CBOR as maps, before it is converted to JSON.
func (c *call) weighCBOR(data []byte) error {
	return c.weigh(int64(decodedSize(data)), weight.MaxUntyped)
}

// applies reports whether the request is a server-side apply. Other writes of a Scale cannot make its object grow
// without limit, and scaling down has to work in a full namespace.
func (c *call) applies() bool {
	return strings.HasPrefix(c.r.Header.Get("Content-Type"), "application/apply-patch")
}
