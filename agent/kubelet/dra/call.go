package dra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/types"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"skiff/agent/kubelet/pluginwatcher"
)

// callTimeout limits a call of a plugin, like in upstream's kubelet.
const callTimeout = 45 * time.Second

// item is a claim in a call of one driver.
type item struct {
	uid   types.UID
	claim *claim
	*preparation
}

// call is NodePrepareResources or NodeUnprepareResources.
type call func(context.Context, *plugin, []item) error

// callDrivers calls all drivers of the pod's claims at once, each with those of its claims that are due.
func (m *Manager) callDrivers(ctx context.Context, pod types.UID, due func(*preparation) bool, fn call) error {
	names := m.driversOf(pod)
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { errs[i] = m.callDriver(ctx, pod, name, due, fn) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (m *Manager) driversOf(pod types.UID) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	if p := m.pods[pod]; p != nil {
		for _, uid := range p.Claims {
			names = slices.AppendSeq(names, maps.Keys(m.claims[uid].Drivers))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// callDriver calls one driver, after the calls that other pods have begun for the same claims.
func (m *Manager) callDriver(ctx context.Context, pod types.UID, name string, due func(*preparation) bool, fn call) error {
	for {
		p, batch, other, err := m.beginCall(pod, name, due)
		if other == nil {
			if p != nil {
				err = fn(ctx, p, batch)
				m.endCall(batch)
			}
			return err
		}
		select {
		case <-other:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// beginCall returns the plugin to call and its claims, or a call to wait for, or nothing if no claim is due.
func (m *Manager) beginCall(pod types.UID, name string, due func(*preparation) bool) (p *plugin, batch []item, other <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pods[pod] == nil {
		return nil, nil, nil, nil
	}
	for _, uid := range m.pods[pod].Claims {
		c := m.claims[uid]
		if one := c.Drivers[name]; one != nil && due(one) {
			if one.call != nil {
				return nil, nil, one.call, nil
			}
			batch = append(batch, item{uid, c, one})
		}
	}
	if len(batch) == 0 {
		return nil, nil, nil, nil
	}
	if p, err = m.plugin(name); err != nil {
		return nil, nil, nil, err
	}
	for _, i := range batch {
		i.call = make(chan struct{})
	}
	return p, batch, nil, nil
}

// endCall records which claims are prepared, and lets other pods continue.
func (m *Manager) endCall(batch []item) {
	m.mu.Lock()
	prepared := slices.ContainsFunc(batch, func(i item) bool { return i.Done })
	for _, i := range batch {
		close(i.call)
		i.call = nil
	}
	m.mu.Unlock()
	if prepared {
		m.trySave()
	}
}

// invoke calls a method in the plugin's version of the API. All versions have the same messages.
func (m *Manager) invoke(ctx context.Context, p *plugin, method string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began, path := time.Now(), "/k8s.io.kubelet.pkg.apis.dra."+p.service+"/"+method
	err := p.conn.Invoke(ctx, path, request, response)
	m.calls.Observe(time.Since(began), p.driver, path, min(status.Code(err), maxCode).String())
	if err != nil {
		return fmt.Errorf("%s: %w", method, pluginwatcher.ShortError(err))
	}
	return nil
}

func claimsOf(batch []item) []*drapb.Claim {
	out := make([]*drapb.Claim, len(batch))
	for n, i := range batch {
		out[n] = &drapb.Claim{Namespace: i.claim.Namespace, Name: i.claim.Name, Uid: string(i.uid)}
	}
	return out
}

// eachResult passes the results without an error to accept, and returns the first error. Nothing is accepted from a
// response about other claims.
func eachResult[R interface{ GetError() string }](method string, batch []item, results map[string]R, accept func(item, R) error) error {
	for uid := range results {
		if !slices.ContainsFunc(batch, func(i item) bool { return string(i.uid) == uid }) {
			return fmt.Errorf("%s returned result for unknown claim UID %.100s", method, uid)
		}
	}
	var first error
	for _, i := range batch {
		result, ok := results[string(i.uid)]
		var err error
		switch {
		case !ok:
		case result.GetError() != "":
			err = pluginwatcher.ShortError(errors.New(result.GetError()))
		default:
			err = accept(i, result)
		}
		if err != nil {
			first = cmp.Or(first, fmt.Errorf("%s failed for ResourceClaim %s: %w", method, i.claim.Name, err))
		}
	}
	if skipped := len(batch) - len(results); first == nil && skipped > 0 {
		return fmt.Errorf("%s skipped %d ResourceClaims", method, skipped)
	}
	return first
}
