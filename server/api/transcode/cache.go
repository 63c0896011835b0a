package transcode

import "bytes"

// A field is cached if its encoded length is in this range. Shorter ones are not worth a lookup.
const (
	minCached = 32
	maxCached = 4 << 10
)

// cacheSlots bounds the size of a Cache.
const cacheSlots = 64

// Cache has the JSON of recently encoded fields. The objects of a list are sorted by name, so
// neighbors are often replicas, with the same containers, volumes and managed fields.
//
// The zero value is an empty cache. It is not safe for concurrent use, and refers to the data that it
// was used with, which must not be modified meanwhile.
type Cache struct {
	slots [cacheSlots]cached
}

type cached struct {
	field    *field
	data, js []byte
}

// cachedField is like field, but uses the cache.
func (e *encoder) cachedField(f *field, data []byte) {
	// The length tells apart the items of a list, such as two containers.
	slot := &e.cache.slots[(f.number*31+e.depth*7+len(data))%cacheSlots]
	if slot.field == f && bytes.Equal(slot.data, data) {
		e.out = append(e.out, slot.js...)
		return
	}
	start, revision := len(e.out), e.revision
	e.field(f, data)
	if js := e.out[start:]; !e.failed && e.revision == revision && len(js) <= 2*maxCached {
		*slot = cached{f, data, append(slot.js[:0], js...)}
	}
}
