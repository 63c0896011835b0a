package dra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
)

// Unprepare has the drivers unprepare the claims of which this is the last pod. None of its containers may run.
func (m *Manager) Unprepare(ctx context.Context, pod types.UID) (err error) {
	if !m.Has(pod) {
		return nil
	}
	defer m.observe("UnprepareResources", time.Now(), &err)
	if m.leave(pod) {
		m.trySave() // from here on, the next process must not take the claims for prepared
	}
	if err := m.callDrivers(ctx, pod, func(*preparation) bool { return true }, m.unprepare); err != nil {
		return fmt.Errorf("unprepare dynamic resources: %w", err)
	}
	m.forget(pod)
	m.trySave()
	m.cfg.Changed()
	return nil
}

// leave leaves the pod's claims to their other pods, and closes the rest to new ones. It reports whether it has closed any.
func (m *Manager) leave(pod types.UID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.pods[pod]
	if p == nil || p.Ending {
		return false
	}
	p.Ending = true
	p.Claims = slices.DeleteFunc(slices.Clone(p.Claims), func(uid types.UID) bool { return len(m.users(uid)) > 1 })
	for _, uid := range p.Claims {
		for _, prepared := range m.claims[uid].Drivers {
			prepared.Done = false
		}
	}
	return len(p.Claims) > 0
}

// forget removes a pod whose claims are unprepared.
func (m *Manager) forget(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.pods[pod]; p != nil {
		for _, uid := range p.Claims {
			delete(m.claims, uid)
		}
		delete(m.pods, pod)
	}
}

// unprepare calls NodeUnprepareResources.
func (m *Manager) unprepare(ctx context.Context, p *plugin, batch []item) error {
	response := &drapb.NodeUnprepareResourcesResponse{}
	if err := m.invoke(ctx, p, "NodeUnprepareResources", &drapb.NodeUnprepareResourcesRequest{Claims: claimsOf(batch)}, response); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return eachResult("NodeUnprepareResources", batch, response.Claims, func(i item, _ *drapb.NodeUnprepareResourceResponse) error {
		delete(i.claim.Drivers, p.driver)
		return nil
	})
}
