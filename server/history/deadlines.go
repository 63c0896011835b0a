package history

import (
	"hash/maphash"
	"maps"
	"time"
)

// deadlines has a time in the future for each key. It keeps hashes, because the keys of a burst would each hold a page
// of the heap.
type deadlines map[uint64]time.Time

const maxDeadlines = 800

var seed = maphash.MakeSeed()

// extend moves the deadline of a key, which is now at the earliest. It returns false if that would be further ahead than limit.
func (d deadlines) extend(key string, by, limit time.Duration) bool {
	now, id := time.Now(), maphash.String(seed, key)
	ahead := max(d[id].Sub(now), 0) + by
	if ahead > limit {
		return false
	}
	// The nearest ones go first, so the busiest keys stay.
	for nearest := time.Minute; len(d) >= maxDeadlines; nearest *= 2 {
		maps.DeleteFunc(d, func(_ uint64, at time.Time) bool { return at.Sub(now) < nearest })
	}
	d[id] = now.Add(ahead)
	return true
}
