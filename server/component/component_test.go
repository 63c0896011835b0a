package component_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/server/component"
)

var errBroken = errors.New("broken")

// journal records what its components do.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) add(line string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, line)
}

// slow returns a component that takes some seconds to stop.
func (j *journal) slow(name string, seconds time.Duration, needs ...string) component.Component {
	return component.Component{
		Name: name, Needs: needs,
		Start: func(context.Context) error { j.add("+" + name); return nil },
		Run:   component.Loop(func(ctx context.Context) { <-ctx.Done(); time.Sleep(seconds * time.Second) }),
		Stop:  func() { j.add("-" + name) },
	}
}

func TestRun(t *testing.T) {
	untilStopped := func(ctx context.Context) error { <-ctx.Done(); return errBroken }
	for name, c := range map[string]struct {
		change func(b *component.Component)
		want   string
		err    error
	}{
		"stops after its users":    {func(*component.Component) {}, "+a +b +c stopping -c -b -a", nil},
		"stops at once without":    {func(b *component.Component) { b.Needs = nil }, "+a +b +c stopping -c -a -b", nil},
		"is off":                   {func(b *component.Component) { b.Off = true }, "+a +c stopping -c -a", nil},
		"is for the leader":        {func(b *component.Component) { b.LeaderOnly, b.Needs = true, nil }, "+a +c stopping -c -a", nil},
		"is done early":            {func(b *component.Component) { b.Run = func(context.Context) error { return nil } }, "+a +b +c stopping -b -c -a", nil},
		"fails to start":           {func(b *component.Component) { b.Start = func(context.Context) error { return errBroken } }, "+a stopping -a", errBroken},
		"is stopped at its start":  {func(b *component.Component) { b.Start = untilStopped }, "+a stopping -a", nil},
		"fails while it is ending": {func(b *component.Component) { b.Run = untilStopped }, "+a +b +c stopping -b -c -a", nil},
		"fails later": {func(b *component.Component) {
			b.Run = func(context.Context) error { time.Sleep(time.Second); return errBroken }
		}, "+a +b +c stopping -b -c -a", errBroken},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var j journal
				list := component.List{j.slow("a", 1), j.slow("b", 5, "a"), j.slow("c", 2, "a")}
				c.change(&list[1])
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				err := list.Run(ctx, func() { j.add("stopping") })
				if got := strings.Join(j.lines, " "); got != c.want || err != c.err {
					t.Errorf("%s, %v; want %s, %v", got, err, c.want, c.err)
				}
			})
		})
	}
}

// TestRunLeader checks that the leader's components get the fence in the context of their term.
func TestRunLeader(t *testing.T) {
	type fence struct{}
	list := component.List{
		{Name: "everywhere", Start: func(context.Context) error { return errors.New("started twice") }},
		{Name: "leader", LeaderOnly: true, Run: func(ctx context.Context) error { return ctx.Value(fence{}).(error) }},
	}
	if err := list.RunLeader(context.WithValue(t.Context(), fence{}, errBroken)); err != errBroken {
		t.Errorf("%v, want %v", err, errBroken)
	}
}

func TestValidate(t *testing.T) {
	user := component.Component{Name: "user", Needs: []string{"a"}}
	for name, list := range map[string]component.List{
		"same name":       {{Name: "a"}, {Name: "a"}},
		"unknown":         {user},
		"later":           {user, {Name: "a"}},
		"off":             {{Name: "a", Off: true}, user},
		"only the leader": {{Name: "a", LeaderOnly: true}, user},
	} {
		if list.Run(t.Context(), func() {}) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
