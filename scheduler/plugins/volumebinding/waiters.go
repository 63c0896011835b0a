package volumebinding

import (
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/chans"
	"skiff/scheduler/framework"
)

// waiters wakes pods that wait for their claims.
type waiters struct {
	mu      sync.Mutex
	byClaim map[string][]chan struct{}
}

// add returns a channel that receives a value after changes of the plan's claims and their volumes.
func (w *waiters) add(p *plan) chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byClaim == nil {
		w.byClaim = map[string][]chan struct{}{}
	}
	changed := make(chan struct{}, 1)
	for _, key := range p.claims() {
		w.byClaim[key] = append(w.byClaim[key], changed)
	}
	return changed
}

func (w *waiters) remove(p *plan, changed chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range p.claims() {
		w.byClaim[key] = slices.DeleteFunc(w.byClaim[key], func(c chan struct{}) bool { return c == changed })
		if len(w.byClaim[key]) == 0 {
			delete(w.byClaim, key)
		}
	}
}

func (w *waiters) wake(claim string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, changed := range w.byClaim[claim] {
		chans.Notify(changed)
	}
}

// Observe implements framework.ObserverPlugin.
func (p *Plugin) Observe(ev framework.ClusterEvent) {
	for _, obj := range []any{ev.Old, ev.New} {
		switch o := obj.(type) {
		case *corev1.PersistentVolumeClaim:
			p.waiters.wake(keyOf(o))
		case *corev1.PersistentVolume:
			if ref := o.Spec.ClaimRef; ref != nil {
				p.waiters.wake(ref.Namespace + "/" + ref.Name)
			}
		}
	}
}
