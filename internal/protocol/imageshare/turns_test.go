package imageshare

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTurns(t *testing.T) {
	first := Request{Node: "a", Image: "example.com/web:1", Platform: "linux/arm64", Root: layer.Digest}
	for name, tc := range map[string]struct {
		change func(*Request)
		want   Turn
	}{
		"another node":       {func(*Request) {}, Turn{Holder: "a"}},
		"another tag":        {func(r *Request) { r.Image = "example.com/web:2" }, Turn{Holder: "a"}},
		"the same node":      {func(r *Request) { r.Node = "a" }, Turn{Mine: true}},
		"another repository": {func(r *Request) { r.Image = "example.com/other:1" }, Turn{Mine: true}},
		"another platform":   {func(r *Request) { r.Platform = "linux/amd64" }, Turn{Mine: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var turns Turns
			_, end := turns.Take(t.Context(), first)
			time.AfterFunc(time.Second, func() { end("a") })
			second := first
			second.Node = "b"
			tc.change(&second)
			got, endSecond := turns.Take(t.Context(), second)
			endSecond("")
			time.Sleep(2 * time.Second)
			if got != tc.want || len(turns.flights) > 0 {
				t.Errorf("%s: %+v, and %d flights are left", name, got, len(turns.flights))
			}
		})
	}
}

// TestStalledTurns checks that nodes that never finish delay the others, but do not stop them.
func TestStalledTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns Turns
		var got []time.Duration
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		for _, node := range []string{"a", "b", "c", "d", "e"} {
			if turn, _ := turns.Take(ctx, Request{Node: node}); turn.Mine {
				got = append(got, time.Since(start))
			}
		}
		if want := []time.Duration{0, time.Minute, 3 * time.Minute, 7 * time.Minute}; !slices.Equal(got, want) {
			t.Errorf("turns begin at %v, want %v", got, want)
		}
	})
}
