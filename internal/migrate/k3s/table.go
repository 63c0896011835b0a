package k3s

import (
	"slices"
	"strings"
)

// table has a row for each flag of a program. Functions return the tables, so that they cost nothing until they are used.
type table []key

// key is a row for one flag, or for several with the same fate.
type key struct {
	// names are separated by spaces.
	names  string
	traits trait
	// hint is the counterpart or the reason: Markdown that follows "FLAG: ". It is empty if Skiff has the same flag.
	hint string
	// outcome is what becomes of the flag in a move, unless convert decides otherwise.
	outcome Outcome
	// convert sets the counterpart. It may be nil.
	convert func(*Plan, Setting)
}

type trait uint16

const (
	boolean trait = 1 << iota
	list
	// commas is a list whose values may also be separated by commas.
	commas
	// agent is for flags that agents have too.
	agent
	// secret values are never shown.
	secret
	// file is for the path of a file that Skiff needs.
	file
	// vital stops a move if Skiff rejects the value, because access or data would be lost or exposed.
	vital
	// snapshots is for flags that only have an effect with the embedded etcd.
	snapshots
)

// is reports whether the key has one of the traits.
func (k key) is(t trait) bool { return k.traits&t != 0 }

func (t table) find(name string) (key, bool) {
	i := slices.IndexFunc(t, func(k key) bool { return slices.Contains(strings.Fields(k.names), name) })
	if i < 0 {
		return key{}, false
	}
	return t[i], true
}

// same is for flags that Skiff has under the same names.
func same(names string, t trait) key { return key{names, t, "", Kept, (*Plan).setSame} }

func renamed(name, to string, t trait) key {
	return key{name, t, "use `--" + to + "`", Kept, func(p *Plan, s Setting) { p.set(to, s.Values...) }}
}

// converted is for flags whose counterpart has other values.
func converted(names string, t trait, hint string, convert func(*Plan, Setting)) key {
	return key{names, t, hint, Kept, convert}
}

func needless(names string, t trait, why string) key {
	return key{names, t, "not needed: " + why, Needless, nil}
}

func lost(names string, t trait, why string) key { return key{names, t, why, Lost, nil} }

// blocks is for flags that stop a move. before says what to do first.
func blocks(names string, t trait, why, before string) key {
	return key{names, t, why, Blocks, func(p *Plan, _ Setting) { p.say(Blocks, why+"; "+before) }}
}

// unless returns the row, but with nothing to do for some values.
func (k key) unless(values ...string) key {
	convert := k.convert
	k.convert = func(p *Plan, s Setting) {
		if slices.Contains(values, s.value()) {
			p.say(Needless, "Skiff does this without a setting")
		} else if convert != nil {
			convert(p, s)
		}
	}
	return k
}
