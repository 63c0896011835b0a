package fieldmanager

import (
	"strings"

	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
)

// Filter names the fields that a write can own, by paths such as "metadata.labels".
type Filter struct {
	// Reset are the fields that the write cannot change.
	Reset []string
	// Only, if not nil, are the only fields that it can change. "*" stands for any element.
	Only []string
}

// forLibrary returns the same filter for structured-merge-diff.
func (f Filter) forLibrary() fieldpath.Filter {
	steps := func(path string) (parts []any) {
		for name := range strings.SplitSeq(path, ".") {
			if name == "*" {
				parts = append(parts, fieldpath.MatchAnyPathElement())
			} else {
				parts = append(parts, name)
			}
		}
		return parts
	}
	if f.Only != nil {
		var matchers []*fieldpath.SetMatcher
		for _, path := range f.Only {
			matchers = append(matchers, fieldpath.MakePrefixMatcherOrDie(steps(path)...))
		}
		return fieldpath.NewIncludeMatcherFilter(matchers...)
	}
	reset := fieldpath.NewSet()
	for _, path := range f.Reset {
		reset.Insert(fieldpath.MakePathOrDie(steps(path)...))
	}
	return fieldpath.NewExcludeSetFilter(reset)
}

// scope is the position of a walk through an object.
type scope struct {
	// paths are what remains of the filter's paths that lead through this position.
	paths []string
	// at is the index of the position's node.
	at    int
	place place
	// only is set if paths are from Filter.Only.
	only bool
	// ignored is set if nothing at or below the position can be owned.
	ignored bool
}

type place uint8

const (
	elsewhere place = iota
	inRoot
	inMetadata
)

func (f Filter) root() scope {
	if f.Only != nil {
		return scope{paths: f.Only, place: inRoot, only: true}
	}
	return scope{paths: f.Reset, place: inRoot}
}

// enter starts the node of a child of parent. leave completes it.
func (b *builder) enter(parent scope, e element) scope {
	s := scope{at: b.push(e), ignored: parent.ignored}
	switch {
	case parent.place != elsewhere && isSystemField(parent.place, e.key):
		s.ignored = true
	case parent.place == inRoot && e.key == "metadata":
		s.place = inMetadata
	}
	reached := false
	for _, path := range parent.paths {
		if name, rest, more := strings.Cut(path, "."); name == "*" || name == e.key {
			if reached = reached || !more; more {
				s.paths = append(s.paths, rest)
			}
		}
	}
	if parent.only && reached {
		s.paths = nil
	} else if parent.only {
		s.only, s.ignored = true, s.ignored || s.paths == nil
	} else if reached {
		s.ignored = true
	}
	return s
}

func (b *builder) leave(s scope, m mark) {
	if s.ignored || s.place == inMetadata {
		m = unmarked
	}
	b.pop(s.at, m)
}

// isSystemField reports whether a field is one of those that have no managers.
func isSystemField(p place, name string) bool {
	switch name {
	case "apiVersion", "kind":
		return p == inRoot
	case "name", "namespace", "creationTimestamp", "selfLink", "uid", "generation", "managedFields", "resourceVersion":
		return p == inMetadata
	}
	return false
}
