package netpol

import (
	"context"
	"fmt"
	"time"

	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
	"skiff/proxy/nft"
)

// sync updates the dataplane, and tries again later if that fails. The caller must hold e.mu.
func (e *Enforcer) sync() {
	if e.ctx == nil || e.ctx.Err() != nil {
		return
	}
	var err error
	if e.classifier.HasPolicies() {
		err = e.applyRules()
	} else {
		err = e.removeRules()
	}
	if err != nil && e.err == nil {
		e.cfg.Logger.Error("cannot enforce network policies: changes have no effect, and containers of new pods with policies do not start", "err", err)
	}
	if e.err = err; err == nil {
		return
	}
	e.metrics.failures++
	if e.retry != nil {
		e.retry.Stop()
	}
	e.retry = time.AfterFunc(retryAfter, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.sync()
	})
}

func (e *Enforcer) applyRules() error {
	defer func(begin time.Time) { e.metrics.syncs.Observe(time.Since(begin)) }(time.Now())
	pods := make([]*networkpolicy.Pod, len(e.sandboxes))
	for i, s := range e.sandboxes {
		pods[i] = s.pod
	}
	var tooComplex []*networkpolicy.Policy
	e.rules, tooComplex = e.classifier.Compile(pods)
	e.reportTooComplex(tooComplex)
	if e.removed = false; e.stopGuard == nil {
		ctx, stop := context.WithCancel(e.ctx)
		e.stopGuard = stop
		e.guards.Go(func() { e.guard(ctx) })
	}
	return e.cfg.Dataplane.Apply(e.rules)
}

func (e *Enforcer) removeRules() error {
	if e.removed {
		return nil
	}
	if e.stopGuard != nil {
		e.stopGuard()
	}
	e.rules, e.stopGuard, e.tooComplex = classifier.Ruleset{}, nil, nil
	err := e.cfg.Dataplane.Remove()
	e.removed = err == nil
	return err
}

// guard restores the rules at once if another program removes them.
func (e *Enforcer) guard(ctx context.Context) {
	err := e.cfg.Dataplane.Monitor(ctx, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if ctx.Err() == nil && e.err == nil && !e.cfg.Dataplane.Intact() {
			e.cfg.Logger.Warn("another program has removed the rules for network policies, restoring them")
			e.sync()
		}
	})
	if err != nil {
		e.cfg.Logger.Warn("the rules for network policies will not be restored if another program removes them", "err", err)
	}
}

func (e *Enforcer) reportTooComplex(policies []*networkpolicy.Policy) {
	reported := e.tooComplex
	e.tooComplex = map[string]bool{}
	for _, p := range policies {
		if e.tooComplex[p.Namespace] = true; reported[p.Namespace] {
			continue
		}
		e.cfg.Logger.Warn("the network policies of a namespace are too complex, denying the connections of its pods", "namespace", p.Namespace)
		e.cfg.Warn(p, "TooComplex", fmt.Sprintf("The network policies of this namespace have too many combinations of peers and ports, "+
			"so node %s denies the connections of its pods: use fewer rules, or port ranges", e.cfg.NodeName))
	}
}

// kernel is the Dataplane of nftables.
type kernel struct{ *nft.PolicyTable }

func newKernel() kernel { return kernel{nft.NewPolicyTable()} }

func (k kernel) Remove() error {
	k.Close()
	return nft.DeletePolicies()
}

func (kernel) Monitor(ctx context.Context, changed func()) error { return nft.Monitor(ctx, changed) }
