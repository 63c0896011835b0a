package join

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/protocol/clusterinfo"
)

// TestHalves checks which responses a node uses, where it connects after each, and when it starts its watches over.
func TestHalves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const store, referral = clusterinfo.StoreHeader, clusterinfo.SupersededByHeader
		l := newServerTransport("node", nil, nil, nil, &serverClock{}, "q:1", "q:1")
		changes := 0
		l.halves.changed = func() { changes++ }
		for _, step := range []struct {
			name                string
			after               time.Duration
			from, header, value string
			code                int
			used                bool
			order               string
			changes             int
		}{
			{"the first answer", 0, "q:1", store, "old 0", 200, true, "q:1", 0},
			{"a referral that is no refusal", 0, "q:1", referral, "p:1", 200, true, "q:1", 0},
			{"a referral", 0, "q:1", referral, "p:1,invalid,s:1", 503, true, "p:1 s:1 q:1", 0},
			{"the other half", 0, "p:1", store, "recovered 1", 200, true, "p:1 s:1 q:1", 1},
			{"the same half", time.Hour, "s:1", store, "recovered 1", 200, true, "p:1 s:1 q:1", 1},
			{"the old half, during a reboot", time.Minute, "q:1", store, "old 0", 200, false, "p:1 s:1 q:1", 1},
			{"a referral back", 0, "p:1", referral, "q:1", 503, true, "q:1 p:1", 1},
			{"the old half, which has won", 0, "q:1", store, "old 0", 200, true, "q:1 p:1", 2},
			{"a recovery in place", 0, "q:1", store, "chosen 2", 200, true, "q:1 p:1", 3},
			{"an old backup, after the half was lost", loyalty, "q:1", store, "restored 1", 200, true, "q:1 p:1", 4},
		} {
			time.Sleep(step.after)
			l.connectedTo = step.from
			err := l.observeHalf(l.current.Load(), step.code, http.Header{step.header: {step.value}})
			if order := strings.Join(l.orderedServers(), " "); (err == nil) != step.used || order != step.order || changes != step.changes {
				t.Errorf("%s: error %v, servers %s, %d changes", step.name, err, order, changes)
			}
		}
		previous := l.current.Load()
		l.reconnect()
		if err := l.observeHalf(previous, 200, http.Header{store: {"chosen 2"}}); err == nil || changes != 4 {
			t.Error("a late response of another half counts")
		}
	})
}
