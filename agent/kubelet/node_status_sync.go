package kubelet

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/chans"
	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
)

const (
	// statusPeriod is how often the status is written even if nothing has changed.
	statusPeriod = 5 * time.Minute
	// checkPeriod is how often the runtime's status is checked. The rest of the node's status is
	// computed when it may have changed, and written only if it has.
	checkPeriod = 10 * time.Second
	// While the node is not ready, the runtime is checked more often, at increasing intervals. The
	// node usually becomes ready within milliseconds, for example once the runtime detects the
	// network.
	firstNotReadyCheck = 5 * time.Millisecond
	notReadyCheck      = 200 * time.Millisecond
)

// syncSoon triggers a sync of the node's status.
func (m *nodeStatusManager) syncSoon() {
	chans.Notify(m.trigger)
}

// handler returns an event handler for the Node object. It triggers a sync if another client has
// changed the object.
func (m *nodeStatusManager) handler() cache.ResourceEventHandler {
	observe := func(obj any) {
		if n, ok := obj.(*corev1.Node); ok && n.Name == m.cfg.NodeName && m.node.observe(n) {
			m.syncSoon()
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    observe,
		UpdateFunc: func(_, obj any) { observe(obj) },
		DeleteFunc: func(obj any) {
			if n, ok := informers.Deleted[*corev1.Node](obj); ok && n.Name == m.cfg.NodeName {
				m.node.setDeleted(n.UID)
				m.syncSoon()
			}
		},
	}
}

// run registers the node and keeps its status up to date until ctx is canceled.
func (m *nodeStatusManager) run(ctx context.Context) error {
	reg, err := m.deps.Nodes.AddEventHandler(m.handler())
	if err != nil {
		return fmt.Errorf("watch the node: %w", err)
	}
	defer m.deps.Nodes.RemoveEventHandler(reg)
	m.runtime.refresh(ctx)
	m.images.refresh(ctx)
	onReady := func() {}
	if m.deps.OnReady != nil {
		onReady = sync.OnceFunc(m.deps.OnReady)
	}
	if !m.register(ctx, onReady) {
		return ctx.Err()
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	s := nodeStatusSync{
		m: m, changed: true, ips: m.ips.Load(), notReady: firstNotReadyCheck, onReady: onReady,
		warnings: rate.Sometimes{Interval: time.Minute},
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.trigger:
			s.changed, s.notReady = true, firstNotReadyCheck
		case <-m.deps.ImagesChanged:
			s.changed = m.images.refresh(ctx) || s.changed
		case <-timer.C:
		}
		timer.Reset(s.sync(ctx))
	}
}

// nodeStatusSync is the state of run's loop.
type nodeStatusSync struct {
	m *nodeStatusManager
	// changed is true if the status may differ from the one in the API.
	changed bool
	// ips are the addresses in the current pod statuses.
	ips      *[]netip.Addr
	written  time.Time
	failures int
	warnings rate.Sometimes
	// notReady is the delay before the next sync while the node is not ready.
	notReady time.Duration
	// onReady may be called repeatedly.
	onReady func()
}

// sync updates the node's status and returns the delay before the next sync.
func (s *nodeStatusSync) sync(ctx context.Context) time.Duration {
	m := s.m
	if n, err := m.node.get(); err == nil {
		m.podCIDRs.sync(n)
	}
	if ips := m.ips.Load(); ips != s.ips {
		s.ips = ips
		m.ipsChanged()
	}
	s.changed = m.runtime.refresh(ctx) || s.changed
	due := time.Since(s.written) >= statusPeriod
	if m.deps.ImagesChanged == nil || due {
		s.changed = m.images.refresh(ctx) || s.changed
	}
	wait := chans.UntilTick(checkPeriod)
	if s.changed || due {
		written, err := m.writeStatus(ctx, due)
		if err == nil && s.failures > 0 && m.recovered != nil {
			m.recovered()
		}
		switch {
		case err != nil:
			wait = s.failed(ctx, err)
		case written:
			s.changed, s.failures, s.written = false, 0, time.Now()
		default:
			s.changed, s.failures = false, 0
		}
	}
	if n, err := m.node.get(); err == nil && nodeutil.IsReady(n) {
		s.notReady = firstNotReadyCheck
		if s.failures == 0 {
			s.onReady()
		}
		return wait
	}
	if m.node.isDeleted() {
		return checkPeriod
	}
	if m.deps.OtherPodNetwork && s.failures == 0 && m.runtime.status().down == nil {
		s.onReady()
	}
	wait, s.notReady = min(wait, s.notReady), min(2*s.notReady, notReadyCheck)
	return wait
}

// failed handles a failed write and returns the delay before the next attempt.
func (s *nodeStatusSync) failed(ctx context.Context, err error) time.Duration {
	s.failures++
	if s.failures >= 5 && ctx.Err() == nil {
		s.m.server.warn(&s.warnings, "cannot write the node's status", err)
	}
	return min(notReadyCheck<<min(s.failures, 6), checkPeriod)
}

// writeStatus writes the node's status if it has changed or due is set, and reports whether it did.
func (m *nodeStatusManager) writeStatus(ctx context.Context, due bool) (bool, error) {
	have, err := m.node.get()
	if m.node.isDeleted() {
		return false, nil
	}
	if err != nil {
		if !m.register(ctx, func() {}) {
			return false, ctx.Err()
		}
		return true, nil
	}
	want := have.DeepCopy()
	m.setStatus(want)
	if !due && !statusChanged(&have.Status, &want.Status) {
		return false, nil
	}
	patch, err := nodePatch(have, want)
	if err != nil {
		return false, err
	}
	updated, err := m.deps.Client.CoreV1().Nodes().Patch(ctx, m.cfg.NodeName, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	if apierrors.IsNotFound(err) {
		m.node.setDeleted(have.UID)
	}
	if err != nil {
		return false, err
	}
	m.newBox = false
	m.node.observe(updated)
	return true, nil
}

// statusChanged reports whether the statuses differ in anything but the heartbeat times.
func statusChanged(have, want *corev1.NodeStatus) bool {
	strip := func(s *corev1.NodeStatus) *corev1.NodeStatus {
		out := *s
		out.Conditions = slices.Clone(s.Conditions)
		for i := range out.Conditions {
			out.Conditions[i].LastHeartbeatTime = metav1.Time{}
		}
		return &out
	}
	return !equality.Semantic.DeepEqual(strip(have), strip(want))
}

// nodePatch returns the strategic merge patch from have to want. It replaces the addresses as a whole:
// their merge key is the type, but a node has an InternalIP of each family.
func nodePatch(have, want *corev1.Node) ([]byte, error) {
	others := *want
	others.Status.Addresses = have.Status.Addresses
	text, err := mergePatch(have, &others)
	if err != nil || slices.Equal(have.Status.Addresses, want.Status.Addresses) {
		return text, err
	}
	var patch map[string]any
	if err := utiljson.Unmarshal(text, &patch); err != nil { // keeps large integers exact
		return nil, err
	}
	var addresses []any
	for _, a := range want.Status.Addresses {
		addresses = append(addresses, a)
	}
	status, ok := patch["status"].(map[string]any)
	if !ok {
		status = map[string]any{}
	}
	status["addresses"] = append(addresses, map[string]string{"$patch": "replace"})
	patch["status"] = status
	return json.Marshal(patch)
}

func mergePatch(have, want *corev1.Node) ([]byte, error) {
	before, err := json.Marshal(have)
	if err != nil {
		return nil, err
	}
	after, err := json.Marshal(want)
	if err != nil {
		return nil, err
	}
	return strategicpatch.CreateTwoWayMergePatch(before, after, corev1.Node{})
}
