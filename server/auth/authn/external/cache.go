package external

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/utils/lru"

	"skiff/internal/host/memory"
)

// cacheSize is the maximum number of tokens in a cache.
const cacheSize = 2048

// key is a hash, because tokens are secret and long.
type key [sha256.Size]byte

// keyOf returns the cache key of a token and its audiences. The hash includes the lengths of all
// parts, which makes it unambiguous.
func keyOf(text string, audiences []string) key {
	h := sha256.New()
	var length [8]byte
	for _, part := range append([]string{text}, audiences...) {
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		h.Write(length[:])
		h.Write([]byte(part))
	}
	return key(h.Sum(nil))
}

type entry struct {
	resp  *authenticator.Response
	until time.Time
}

// cache maps tokens to results until they expire; resp is nil for rejected tokens.
type cache struct{ *lru.Cache }

func newCache() cache { return cache{lru.New(memory.Scale(cacheSize))} }

// get returns a cached result. It reports false if there is none, or if it has expired.
func (c cache) get(k key, now time.Time) (*authenticator.Response, bool) {
	v, _ := c.Get(k)
	e, _ := v.(entry)
	return e.resp, now.Before(e.until)
}

func (c cache) put(k key, resp *authenticator.Response, until time.Time) {
	c.Add(k, entry{resp, until})
}
