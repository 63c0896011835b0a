package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skiff/internal/chans"
	"skiff/store"
	"skiff/store/records"
)

const (
	// keptDays counts the days that have entries, so that a clock that jumps ahead by a year erases nothing.
	keptDays = 31
	// maxBytes limits all entries. The disk has them about four times: in the state, with slack, and in two snapshots.
	maxBytes = 2 << 20
)

// Prune removes old entries, every hour until ctx ends. The leader runs it.
func (j *Journal) Prune(ctx context.Context) {
	for wait := 5 * time.Minute; chans.Sleep(ctx, wait); wait = time.Hour {
		all, _ := j.items(ctx, func(item) bool { return true }) // or the next time
		var ops []store.Op
		for _, i := range expired(all) {
			ops = append(ops, store.Op{Key: i.key, Expect: store.AnyRevision, Volatile: true})
		}
		_ = records.Write(ctx, j.Store, ops)
	}
}

// expired returns the items that have to go. If they take too much space, each account gets the same share, so that a
// busy namespace only shortens its own history.
func expired(all []item) (gone []item) {
	type ranked struct {
		item
		// used is the size of this item and the newer ones of its account.
		used int
	}
	var kept []ranked
	days, used := map[int64]bool{}, map[string]int{}
	for _, i := range all {
		if days[i.at.Unix()/86400] = true; len(days) > keptDays {
			gone = append(gone, i)
			continue
		}
		if used[i.account] += i.size; !isNamespace(i.account) {
			kept = append(kept, ranked{i, used[i.account] / 4}) // namespaces come and go by the hundreds
		} else {
			kept = append(kept, ranked{i, used[i.account]})
		}
	}
	slices.SortStableFunc(kept, func(a, b ranked) int { return cmp.Compare(a.used, b.used) })
	total := 0
	for _, r := range kept {
		if total += r.size; total > maxBytes {
			gone = append(gone, r.item)
		}
	}
	return gone
}
