package registry

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"skiff/server/api/fieldmanager"
)

var onlySpec, onlyStatus = []string{"spec"}, []string{"status"}

// OwnableFields returns the ResetFields and WritableFields of a subresource with an Update, or of
// the resource itself if sub is nil.
func (r *Resource) OwnableFields(sub *Subresource) (reset, writable []string) {
	rules := &r.Strategy
	if sub != nil {
		rules = sub.Update
	}
	switch {
	case rules.ResetFields != nil || rules.WritableFields != nil:
		return rules.ResetFields, rules.WritableFields
	case sub != nil && sub.Name == "status":
		return onlySpec, nil
	case sub == nil && slices.ContainsFunc(r.Subresources, func(s Subresource) bool { return s.Name == "status" }):
		return onlyStatus, nil
	}
	return nil, nil
}

// Path returns the names of the fields that lead to the replica count.
func (s *Scale) Path() []string {
	return strings.Split(strings.TrimPrefix(cmp.Or(s.ReplicasPath, ".spec.replicas"), "."), ".")
}

// revertTimes reports whether obj, encoded as value, only differs from old, encoded as before, in the
// times of its managed fields. If so, obj gets old's. This happens if defaults or admission undo
// what a client changes; tools that apply every minute would write the object each time.
func (s *Store) revertTimes(ctx context.Context, obj, old Object, value, before []byte) bool {
	current, previous := fieldmanager.EntriesOf(obj), fieldmanager.EntriesOf(old)
	// All times have the same length, which rules out most writes at little cost.
	if len(value) != len(before) && previous.HaveTimes() || current.Equal(previous) || !current.EqualExceptTimes(previous) {
		return false
	}
	previous.SetIn(obj)
	if value, err := s.codec.encode(ctx, obj); err == nil && bytes.Equal(value, before) {
		return true
	}
	current.SetIn(obj)
	return false
}
