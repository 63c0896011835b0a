package config

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/host/memory"
	"skiff/internal/network/tlsconfig"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
)

// API configures the API server.
type API struct {
	// TLS applies to all listeners of the process.
	TLS tlsconfig.Options
	// Profiling serves /debug/pprof to administrators.
	Profiling bool
	// MaxRequests and MaxMutatingRequests add up to the number of requests served concurrently; 0
	// means upstream's defaults, 400 and 200.
	MaxRequests, MaxMutatingRequests int
	// GoawayChance is the probability that a request makes its client reconnect.
	GoawayChance float64
	// NamespaceMemory is what the objects of a namespace may take, in bytes; 0 means a share of the box's memory.
	NamespaceMemory int64
	// EventTTL is how long events are kept; 0 means an hour.
	EventTTL time.Duration
	// RuntimeConfig turns on beta APIs.
	RuntimeConfig builtin.RuntimeConfig
}

func (a *API) validate() (errs []error) {
	for flag, n := range map[string]int{"max-requests-inflight": a.MaxRequests, "max-mutating-requests-inflight": a.MaxMutatingRequests} {
		if n < 0 || n > 1_000_000 {
			errs = append(errs, fmt.Errorf("%s: %d is not between 0 and 1000000", flag, n))
		}
	}
	if !(a.GoawayChance >= 0 && a.GoawayChance <= 0.02) {
		errs = append(errs, fmt.Errorf("goaway-chance: %v is not between 0 and 0.02", a.GoawayChance))
	}
	return errs
}

// ClientMemory returns how much memory request bodies and lists may take: an eighth of the
// box's memory, between 32 MiB and 1 GiB.
func ClientMemory() int64 { return min(1<<30, max(32<<20, memory.Total()/8)) }

// Allowances returns the limits for the objects of a namespace. Those that every node keeps have a lower one,
// which does not grow with a large server unless the user says so: nodes can be much smaller.
func (a *API) Allowances() []registry.Allowance {
	all, onNodes := a.NamespaceMemory, a.NamespaceMemory/2
	if all == 0 {
		all = max(16<<20, memory.Total()/12)
		onNodes = min(all/2, 64<<20)
	}
	object := max(2<<20, all/8)
	return []registry.Allowance{
		{What: "Services, EndpointSlices and NetworkPolicies", Bytes: onNodes, Object: object, Resources: []schema.GroupResource{
			{Resource: "services"}, {Group: "discovery.k8s.io", Resource: "endpointslices"}, {Group: "networking.k8s.io", Resource: "networkpolicies"},
		}},
		// Events must neither displace other objects, nor be missing when they would explain why a namespace is full.
		{What: "events", Bytes: all, Object: object, Resources: []schema.GroupResource{{Resource: "events"}}},
		{What: "objects", Bytes: all, Object: object},
	}
}
