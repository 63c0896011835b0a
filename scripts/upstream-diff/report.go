package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// classes are those of the items that are reported, in their order.
var classes = []string{"gate", "resource", "field", "value", "role", "binding"}

// differences returns the items that a and b describe differently, sorted.
func differences(a, b facts) []item {
	var all []item
	for _, f := range []facts{a, b} {
		for i := range f {
			if a[i] != b[i] && slices.Contains(classes, i.class) {
				all = append(all, i)
			}
		}
	}
	return sorted(all)
}

func sorted(items []item) []item {
	slices.SortFunc(items, func(a, b item) int {
		return cmp.Or(slices.Index(classes, a.class)-slices.Index(classes, b.class), strings.Compare(a.name, b.name))
	})
	return slices.Compact(items)
}

// comparison is the step from one release to another.
type comparison struct {
	before, after release
	own           skiff
}

// report prints a line for each change, and returns how many of them are undecided.
func report(w io.Writer, before, after release, own skiff) (undecided int) {
	c := comparison{before, after, own}
	changes := sorted(append(differences(before.facts, after.facts), own.undecidedGates(after.facts)...))
	changes = slices.DeleteFunc(changes, c.comesWithType)
	for _, i := range changes {
		mark, decision := " ", c.decision(i)
		if decision == "" {
			mark, decision = "?", "undecided"
			if state := own.states[i.name]; state != "" {
				decision += ", " + state + " so far"
			}
			undecided++
		}
		fmt.Fprintf(w, "%s %s: %s; %s\n", mark, i, c.describe(i), decision)
	}
	fmt.Fprintf(w, "%d changes, %d undecided\n", len(changes), undecided)
	return undecided
}

// comesWithType reports whether an item is a part of a type that only one release has. The field or the
// resource of that type stands for it.
func (c comparison) comesWithType(i item) bool {
	name, _, _ := strings.Cut(i.name, ".")
	t := item{"type", name}
	return (i.class == "field" || i.class == "value") && c.before.facts[t] != c.after.facts[t]
}

func (c comparison) describe(i item) string {
	var text string
	switch old, now := c.before.facts[i], c.after.facts[i]; {
	case now == "":
		text = "removed"
	case old == "":
		text = "new, " + now
	case old == now:
		text = now
	default:
		text = old + " -> " + now
	}
	if gates := c.after.gates[i]; len(gates) > 0 {
		text += ", with " + strings.Join(gates, " and ")
	}
	if i.class == "gate" && strings.HasSuffix(c.before.facts[i], "/off") && strings.HasSuffix(c.after.facts[i], "/on") {
		text += c.fieldsOf(i.name)
	}
	return text
}

// fieldsOf lists the fields of a gate. If it is turned on, they count although they have not changed.
func (c comparison) fieldsOf(gate string) string {
	var fields []string
	for i, gates := range c.after.gates {
		if slices.Contains(gates, gate) {
			fields = append(fields, strings.Fields(i.name)[1])
		}
	}
	if len(fields) == 0 {
		return ""
	}
	slices.Sort(fields)
	return ", for " + strings.Join(slices.Compact(fields), ", ")
}

// decision returns what Skiff does about a change, or "".
func (c comparison) decision(i item) string {
	same := c.own.facts[i] == c.after.facts[i]
	switch gates := c.after.gates[i]; {
	case i.class == "gate" && same:
		return cmp.Or(c.own.states[i.name], "not listed")
	case i.class == "gate":
		return ""
	case c.own.decisions[i.String()] != "":
		return c.own.decisions[i.String()]
	case i.class == "field" || i.class == "value":
		if slices.ContainsFunc(gates, c.decidedAnew) && !slices.ContainsFunc(gates, c.undecidedGate) {
			return "see the gate"
		}
	case i.class == "resource" && isAlpha(i.name):
		return "alpha APIs are not served"
	case i.class == "resource" && strings.Contains(strings.Fields(i.name)[0], "beta"):
		// They are off by default, so resourcesFile does not tell.
	case same:
		return "as in upstream"
	}
	return ""
}

// decidedAnew reports whether a gate has been decided on in this step. An older decision cannot have considered a new field.
func (c comparison) decidedAnew(gate string) bool {
	i := item{"gate", gate}
	return c.before.facts[i] != c.after.facts[i] && !c.undecidedGate(gate)
}

func (c comparison) undecidedGate(gate string) bool {
	return c.own.states[gate] == "" || c.own.facts[item{"gate", gate}] != c.after.facts[item{"gate", gate}]
}
