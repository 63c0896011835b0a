package webhook

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skiff/internal/protocol/health"
)

// failure is a call that has blocked a write, with none that worked since.
type failure struct {
	at  time.Time
	err string
}

func (m *Metrics) setFailure(h *hook, err error) {
	switch {
	case m == nil:
	case err == nil:
		m.failures.Delete(h)
	default:
		m.failures.Store(h, failure{time.Now(), err.Error()})
	}
}

// Problems returns the webhooks that this server cannot call. Those that nothing has called for a while are probed,
// because it may be days until the next write.
func (m *Metrics) Problems(ctx context.Context) (list []health.Problem) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for key, value := range m.failures.Range {
		h, f := key.(*hook), value.(failure)
		if client, err := h.connect(); h.closed.Load() || err == nil && time.Since(f.at) > 15*time.Second && client.Answers(ctx) {
			m.failures.CompareAndDelete(key, value)
		} else {
			list = append(list, health.Problem{Name: "WebhookFailing"}.Of(h.configuration+"/"+h.name).Quoting(f.err))
		}
	}
	slices.SortFunc(list, func(a, b health.Problem) int { return cmp.Compare(a.Instance, b.Instance) })
	return list
}
