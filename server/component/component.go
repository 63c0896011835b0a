// Package component runs the parts of a server from one list: it starts them in order, and stops each one after those that
// need it. See docs/internals/adr/0065-one-list-of-components.md.
//
//	start   a.Start ─ b.Start ─ c.Start      one after the other
//	run         └ a.Run   └ b.Run   └ c.Run  until the context ends, or one fails
//	stop    c, then b, then a                if c needs b, and b needs a; otherwise at the same time
package component

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"slices"
	"sync"
)

// Component is a part of a server. Each of its functions may be nil.
type Component struct {
	// Name is the label "component" of its goroutines in profiles.
	Name string
	// Off is its switch: true means that it does not run.
	Off bool
	// Needs names earlier components that keep running until this one has stopped.
	Needs []string
	// LeaderOnly means that it runs while the server is the leader; see List.RunLeader.
	LeaderOnly bool

	// Start does what has to be done before the next component starts. Its context is that of Run.
	Start func(context.Context) error
	// Run runs until its context ends. It may return nil earlier if its work is done. An error stops all components.
	Run func(context.Context) error
	// Stop is called after Run has returned.
	Stop func()
}

// Loop adapts a function that cannot fail to Component.Run.
func Loop(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		run(ctx)
		return nil
	}
}

// List has components in the order of their start.
type List []Component

// Validate returns an error if two components have the same name, or if one needs another that does not run before it.
func (l List) Validate() error {
	earlier := map[string]Component{}
	for _, c := range l {
		if _, ok := earlier[c.Name]; ok {
			return fmt.Errorf("two components have the name %q", c.Name)
		}
		for _, name := range c.Needs {
			if needed, ok := earlier[name]; !ok || needed.Off && !c.Off || needed.LeaderOnly != c.LeaderOnly {
				return fmt.Errorf("component %s needs %s, which does not run before it", c.Name, name)
			}
		}
		earlier[c.Name] = c
	}
	return nil
}

// Run runs the components that are not LeaderOnly until ctx ends or one fails, then calls stopping, and returns when all
// have stopped. It returns the error that has stopped them, or nil if ctx ended first.
func (l List) Run(ctx context.Context, stopping func()) error { return l.run(ctx, false, stopping) }

// RunLeader is like Run for the components that are LeaderOnly. Their contexts have the values of term.
func (l List) RunLeader(term context.Context) error { return l.run(term, true, func() {}) }

// instance is a component that has started.
type instance struct {
	Component
	cancel context.CancelFunc
	// running waits for Run, and users for the components that need this one.
	running, users sync.WaitGroup
}

func (l List) run(ctx context.Context, leader bool, stopping func()) error {
	if err := l.Validate(); err != nil {
		return err
	}
	up, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var started []*instance
	for _, c := range l {
		if c.Off || c.LeaderOnly != leader || up.Err() != nil {
			continue
		}
		if i := start(up, c, stop); i != nil {
			started = append(started, i)
		}
	}
	<-up.Done()
	stopping()
	stopAll(started)
	if f, ok := context.Cause(up).(*failure); ok && f != context.Cause(ctx) {
		return f.error
	}
	return nil
}

// failure is the cause of a stop that nobody has ordered.
type failure struct{ error }

// start starts a component, and returns nil if that fails. It reports errors to stop, which ends up.
func start(up context.Context, c Component, stop context.CancelCauseFunc) (i *instance) {
	failed := func(err error) bool {
		if err != nil && up.Err() != nil {
			slog.Debug("a component failed while stopping", "component", c.Name, "err", err)
		} else if err != nil {
			stop(&failure{err})
		}
		return err != nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(up))
	pprof.Do(ctx, pprof.Labels("component", c.Name), func(ctx context.Context) {
		// Nothing needs it yet, so it can be interrupted at once.
		defer context.AfterFunc(up, cancel)()
		if c.Start != nil && failed(c.Start(ctx)) {
			cancel()
			return
		}
		i = &instance{Component: c, cancel: cancel}
		if c.Run != nil {
			i.running.Go(func() { failed(c.Run(ctx)) })
		}
	})
	return i
}

func stopAll(started []*instance) {
	var all sync.WaitGroup
	// In this order, the users of each component are counted before it waits for them.
	for _, i := range slices.Backward(started) {
		needed := slices.DeleteFunc(slices.Clone(started), func(other *instance) bool { return !slices.Contains(i.Needs, other.Name) })
		for _, other := range needed {
			other.users.Add(1)
		}
		all.Go(func() {
			i.users.Wait()
			i.cancel()
			i.running.Wait()
			if i.Stop != nil {
				i.Stop()
			}
			for _, other := range needed {
				other.users.Done()
			}
		})
	}
	all.Wait()
}
