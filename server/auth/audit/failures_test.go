package audit

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/apis/audit"
)

func refusal(user, source string) *audit.Event {
	return event(func(ev *audit.Event) {
		ev.User.Username, ev.SourceIPs, ev.ResponseStatus.Code = user, []string{source}, 403
	})
}

// TestFlood simulates a client with ten failed requests per second for a day. They must result in a
// few hundred lines, which contain the total number, and must not hide the failures of other
// clients.
func TestFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines, said := map[string]int{}, 0
		f := newFailureLimiter(func(ev *audit.Event) {
			lines[ev.User.Username]++
			omitted := 0
			if _, err := fmt.Sscan(ev.Annotations[omittedAnnotation], &omitted); err == nil {
				said += omitted
			}
		})
		const seconds = 24 * 3600
		for i := range seconds {
			for range 10 {
				f.take(refusal("mallory", "192.0.2.1"))
			}
			if i%(seconds/5) == 0 {
				f.take(refusal("eve", "192.0.2.2"))
			}
			time.Sleep(time.Second)
		}
		f.close()
		if got := lines["mallory"]; got > 400 || got+said != 10*seconds {
			t.Errorf("%d lines with %d omitted events for %d requests", got, said, 10*seconds)
		}
		if lines["eve"] != 5 {
			t.Errorf("%d lines for the other client", lines["eve"])
		}
	})
}

// TestFloodOfMany simulates failed requests of more clients than are counted separately.
func TestFloodOfMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := 0
		f := newFailureLimiter(func(*audit.Event) { lines++ })
		for i := range 100_000 {
			f.take(refusal(fmt.Sprint("user", i), "192.0.2.1"))
			f.take(refusal("", fmt.Sprintf("2001:db8::%x", i&0xffff)))
		}
		f.close()
		if most := (maxClients + 1) * (failuresEach + 1); lines > most {
			t.Errorf("got %d lines, want at most %d", lines, most)
		}
	})
}

// TestFewFailures checks that a few failures are all logged immediately.
func TestFewFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := 0
		f := newFailureLimiter(func(*audit.Event) { lines++ })
		for i := range 100 {
			f.take(refusal("alice", "192.0.2.1"))
			if lines != i+1 {
				t.Fatalf("%d lines after %d requests", lines, i+1)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

// TestFailuresWithEffect checks which requests are logged however often they fail.
func TestFailuresWithEffect(t *testing.T) {
	for _, tt := range []struct {
		verb, resource, subresource string
		hasEffect                   bool
	}{
		{"create", "pods", "", false}, {"deletecollection", "pods", "", true}, {"patch", "secrets", "", true},
		{"create", "pods", "proxy", true}, {"get", "nodes", "proxy", true},
	} {
		ev := refusal("mallory", "192.0.2.1")
		ev.Verb, ev.ObjectRef, ev.Annotations = tt.verb, &audit.ObjectReference{Resource: tt.resource, Subresource: tt.subresource}, nil
		unauthorized := isFailure(ev)
		if ev.Annotations = map[string]string{decisionAnnotation: allowed}; !unauthorized || isFailure(ev) == tt.hasEffect {
			t.Errorf("%+v: limited if unauthorized: %t, if authorized: %t", tt, unauthorized, isFailure(ev))
		}
	}
}
