// Package netpol enforces network policies for the pods of one node.
//
// The policies, and the pods that they select, come from a server (package networkpolicy). The addresses of the node's
// own pods come from the container runtime, because they must be protected before the API knows them:
//
//	e := netpol.New(cfg)
//	go e.Run(ctx, listSandboxes)
//	err := e.Protect(ctx, sandbox)   // before each container
//	e.Release(id)                    // after the sandbox has stopped
//
// The kernel's rules stay when the process ends. The next one replaces them in one transaction, after it
// has learned all policies and sandboxes. Without policies, there are no rules.
package netpol

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"

	"skiff/internal/chans"
	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
)

// Config configures an Enforcer.
type Config struct {
	NodeName string
	// Client has the node's identity.
	Client rest.Interface
	// Pods has at least the node's pods.
	Pods corelisters.PodLister
	// Saved keeps the objects for a start without a server. It is nil on a server.
	Saved Saved
	// Warn reports a problem with a policy to its owner.
	Warn   func(p *networkpolicy.Policy, reason, message string)
	Logger *slog.Logger
	// Dataplane is nil for the kernel.
	Dataplane Dataplane
}

// Saved stores the objects of the feed on disk.
type Saved interface {
	// SavePolicyObjects replaces objects, or removes those that are nil. With full, it removes all others.
	SavePolicyObjects(objects map[string]json.RawMessage, full, urgent bool)
	// LoadPolicyObjects returns false if they are unknown.
	LoadPolicyObjects() (map[string]json.RawMessage, bool)
}

// Dataplane applies rules to packets.
type Dataplane interface {
	// Apply replaces the rules atomically.
	Apply(classifier.Ruleset) error
	// Remove removes all rules, including those of an earlier process.
	Remove() error
	// Intact reports whether the rules of the last Apply are still in place.
	Intact() bool
	// Monitor calls changed whenever that may no longer be so, until ctx ends.
	Monitor(ctx context.Context, changed func()) error
	// Counters returns the number of packets that have got each verdict.
	Counters() (map[classifier.Verdict]uint64, error)
	// Close leaves the rules in place.
	Close()
}

// Enforcer enforces the policies. It is safe for concurrent use.
type Enforcer struct {
	cfg  Config
	feed *feedClient
	// guards are the goroutines that run guard.
	guards sync.WaitGroup

	mu sync.Mutex
	// ctx is that of Run, nil until the policies and sandboxes are known.
	ctx        context.Context
	classifier *classifier.Classifier
	// ownPods are the feed's objects for the pods of this node, by key.
	ownPods   map[string]*networkpolicy.Pod
	sandboxes []*sandbox
	// rules are the wanted rules, and err is why they are not in place.
	rules classifier.Ruleset
	err   error
	// stopGuard is not nil while there are rules. removed means that there are certainly none.
	stopGuard func()
	removed   bool
	retry     *time.Timer
	// tooComplex has the namespaces for which that was reported.
	tooComplex map[string]bool
	metrics    metrics
}

// New returns an Enforcer.
func New(cfg Config) *Enforcer {
	if cfg.Dataplane == nil {
		cfg.Dataplane = newKernel()
	}
	return &Enforcer{cfg: cfg, feed: newFeedClient(cfg), classifier: classifier.New(), metrics: newMetrics()}
}

// retryAfter is the delay after an error of the kernel or the container runtime.
const retryAfter = time.Second

// Run enforces the policies until ctx ends. list returns the existing sandboxes; of two with the same address, the later one has it.
func (e *Enforcer) Run(ctx context.Context, list func(context.Context) ([]Sandbox, error)) {
	defer e.stop()
	existing, err := list(ctx)
	for ; err != nil; existing, err = list(ctx) { // the kubelet reports why the runtime is unavailable
		if !chans.Sleep(ctx, retryAfter) {
			return
		}
	}
	e.mu.Lock()
	for _, s := range existing {
		e.add(s)
	}
	e.mu.Unlock()
	e.feed.run(ctx, func(u update) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.ctx = ctx
		e.merge(u)
		e.sync()
	})
}

func (e *Enforcer) stop() {
	e.guards.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.retry != nil {
		e.retry.Stop()
	}
	e.cfg.Dataplane.Close()
}

// merge applies an update to the classifier.
func (e *Enforcer) merge(u update) {
	if u.full {
		e.classifier, e.ownPods = classifier.New(), map[string]*networkpolicy.Pod{}
		for _, s := range e.sandboxes {
			e.publish(s)
		}
	}
	for key, o := range u.objects {
		delete(e.ownPods, key)
		if o.Pod != nil && o.Pod.Node == e.cfg.NodeName {
			e.ownPods[key] = o.Pod
			e.relabel(o.Pod)
			o = networkpolicy.Object{} // the runtime knows its addresses better
		}
		e.classifier.Set(key, o)
	}
}
