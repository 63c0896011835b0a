package dra

import (
	"context"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"skiff/internal/chans"
)

const (
	// wipeDelay is how long a driver can be away before its ResourceSlices are deleted, like in upstream's kubelet.
	wipeDelay = 30 * time.Second
	// maxWipeRetry is the longest delay between attempts to delete them.
	maxWipeRetry = time.Minute
)

// syncDriver schedules the deletion of the driver's ResourceSlices if it cannot be reached, or cancels it. They would
// attract pods that cannot start, and a driver that was uninstalled cannot delete them. m.mu must be held.
func (m *Manager) syncDriver(name string) {
	d := m.drivers[name]
	switch {
	case d == nil || m.ctx.Err() != nil:
	case d.connected() != nil:
		if d.keep != nil {
			d.keep()
		}
		d.keep, d.wiped = nil, false
	case d.wiped && len(d.plugins) == 0:
		delete(m.drivers, name)
		m.wg.Go(m.trySave)
	case d.keep == nil:
		ctx, cancel := context.WithCancel(m.ctx)
		d.keep = cancel
		m.wg.Go(func() {
			defer cancel()
			m.wipe(ctx, name)
		})
	}
}

// wipe deletes the driver's ResourceSlices for this node after wipeDelay, unless ctx is canceled first.
func (m *Manager) wipe(ctx context.Context, name string) {
	selector := fields.Set{resourcev1.ResourceSliceSelectorNodeName: m.cfg.NodeName, resourcev1.ResourceSliceSelectorDriver: name}
	for delay, retry := wipeDelay, time.Second; ; delay, retry = retry, min(2*retry, maxWipeRetry) {
		if !chans.Sleep(ctx, delay) {
			return
		}
		request, cancel := context.WithTimeout(ctx, apiTimeout)
		err := m.cfg.Client.ResourceSlices().DeleteCollection(request, metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: selector.AsSelector().String()})
		cancel()
		if err == nil {
			break
		}
		if delay == wipeDelay && ctx.Err() == nil {
			m.cfg.Log.Warn("cannot delete the ResourceSlices of a DRA driver that is gone, retrying", "driver", name, "err", err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() == nil {
		m.drivers[name].wiped = true
		m.syncDriver(name)
	}
}
