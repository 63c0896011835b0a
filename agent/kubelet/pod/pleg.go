package pod

import (
	"context"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/chans"
)

// relistPeriod is how often all pods are listed in the runtime, even without events.
const relistPeriod = 3 * time.Minute

// runPLEG forwards runtime events to the workers until ctx is canceled. Every subscription starts
// with a full list. The list is repeated periodically, in case an event was lost.
func (m *Manager) runPLEG(ctx context.Context) {
	relist := time.NewTicker(relistPeriod)
	defer relist.Stop()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		m.subscribe(ctx)
	}()
	for {
		select {
		case <-ctx.Done():
			<-ended
			return
		case <-relist.C:
			m.relist(ctx)
		}
	}
}

// subscribe subscribes again every second while the runtime is away, so that its return is noticed at once.
func (m *Manager) subscribe(ctx context.Context) {
	warnings := rate.Sometimes{Interval: time.Minute}
	for ctx.Err() == nil {
		err := m.cfg.Runtime.Events(ctx, func() { m.relist(ctx) }, m.handleEvent)
		if ctx.Err() != nil {
			return
		}
		warnings.Do(func() { m.cfg.Log.Warn("runtime event stream ended, subscribing again", "err", err) })
		if m.cfg.EventsEnded != nil {
			m.cfg.EventsEnded(ctx)
		}
		m.refreshAll()
		chans.Sleep(ctx, time.Second)
	}
}

// handleEvent notifies the worker of the pod that an event is about.
func (m *Manager) handleEvent(ev *runtimeapi.ContainerEventResponse) {
	stale := func(w *worker) { w.stale = true }
	if uid := ev.GetPodSandboxStatus().GetMetadata().GetUid(); uid != "" {
		m.notify(types.UID(uid), stale)
		return
	}
	for _, c := range ev.GetContainersStatuses() {
		if uid := c.GetLabels()[container.LabelPodUID]; uid != "" {
			m.notify(types.UID(uid), stale)
			return
		}
	}
	// The event has no pod UID: find the pod by the container ID.
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.has(ev.ContainerId) {
			w.post(stale)
		}
	})
}

func (s *snapshot) has(id string) bool {
	if s.sandbox == id {
		return true
	}
	for _, c := range s.containers {
		if c.id == id {
			return true
		}
	}
	return false
}

// relist makes every worker refresh its state from the runtime, and creates workers for pods in the
// runtime that have none.
func (m *Manager) relist(ctx context.Context) {
	defer m.durations.relisted(time.Now())
	uids := map[types.UID]bool{}
	sandboxes, err := m.cfg.Runtime.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
	if err != nil {
		if ctx.Err() == nil {
			m.cfg.Log.Error("cannot list sandboxes", "err", err)
		}
		return
	}
	for _, s := range sandboxes.Items {
		if uid := s.Labels[container.LabelPodUID]; uid != "" {
			uids[types.UID(uid)] = true
		}
	}
	containers, err := m.cfg.Runtime.ListContainers(ctx, &runtimeapi.ListContainersRequest{})
	if err != nil {
		if ctx.Err() == nil {
			m.cfg.Log.Error("cannot list containers", "err", err)
		}
		return
	}
	for _, c := range containers.Containers {
		if uid := c.Labels[container.LabelPodUID]; uid != "" {
			uids[types.UID(uid)] = true
		}
	}
	for uid := range uids {
		m.worker(uid)
	}
	m.refreshAll()
}

// refreshAll makes every worker read its state from the runtime again.
func (m *Manager) refreshAll() {
	m.eachWorker(func(w *worker) { w.post(func(w *worker) { w.stale = true }) })
}
