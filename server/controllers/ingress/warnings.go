package ingress

import (
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/controllers/ingress/certificates"
	"skiff/server/controllers/ingress/translate"
)

// Warnings has those that apply now. Their events are only recorded once, and expire.
type Warnings struct{ latest atomic.Pointer[current] }

type current struct {
	translated []translate.Warning
	issuer     *certificates.Issuer
}

// List returns them as events.
func (w *Warnings) List() (list []corev1.Event) {
	latest := w.latest.Load()
	if latest == nil {
		return nil
	}
	for _, w := range latest.translated {
		list = append(list, corev1.Event{InvolvedObject: w.Object, Reason: w.Reason, Message: w.Message})
	}
	return append(list, latest.issuer.Failures()...)
}

// Clear is called when the controller has stopped.
func (w *Warnings) Clear() { w.latest.Store(nil) }
