package admission

import (
	"maps"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
)

// Reinvocation calls the Mutators a second time if a policy or a webhook has modified the object after
// them (KEP-1027).
type Reinvocation struct {
	// Wanted is set by the plugin that has modified the object.
	Wanted bool
	// Again is set in the second round. There is no third one.
	Again bool
	// calls is keyed by the name of the plugin.
	calls map[string]*Calls
}

// Calls determines which of a plugin's policies or webhooks are called in the second round. The plugin
// chooses their IDs.
type Calls struct {
	a *Attributes
	// called are those with reinvocationPolicy IfNeeded that were called since the last change.
	called map[string]bool
	// again are those that must be called again because of a later change.
	again map[string]bool
	// last is the object after the first round, nil if nothing had changed it by then.
	last runtime.Object
}

// BeginRound starts a round of a plugin. In the second one, it checks whether other plugins have
// modified the object since the first.
func (a *Attributes) BeginRound(plugin string) *Calls {
	r := &a.Reinvocation
	c := r.calls[plugin]
	if c == nil {
		if r.calls == nil {
			r.calls = map[string]*Calls{}
		}
		c = &Calls{a: a, called: map[string]bool{}, again: map[string]bool{}}
		r.calls[plugin] = c
	}
	if r.Again && !apiequality.Semantic.DeepEqual(c.last, a.Object) {
		c.require()
	}
	return c
}

// EndRound ends the plugin's round.
func (c *Calls) EndRound() {
	if r := &c.a.Reinvocation; c.a.Object != nil && r.Wanted && !r.Again {
		c.last = c.a.Object.DeepCopyObject()
	}
}

// IsDue reports whether a policy or webhook that matches is called in this round.
func (c *Calls) IsDue(id string) bool { return !c.a.Reinvocation.Again || c.again[id] }

// Reinvocable records a call that must be repeated if the object changes later.
func (c *Calls) Reinvocable(id string) { c.called[id] = true }

// Changed records that the object was modified: the calls before that, and all plugins, are repeated.
func (c *Calls) Changed() {
	c.require()
	c.a.Reinvocation.Wanted = true
}

func (c *Calls) require() {
	maps.Copy(c.again, c.called)
	clear(c.called)
}
