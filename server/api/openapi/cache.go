package openapi

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"

	"skiff/internal/host/memory"
)

const (
	// keepTime is how long a document is kept after its last use.
	keepTime = 2 * time.Minute
	// keepV3 limits the v3 documents that are kept, in bytes. Some clients read all of them.
	keepV3 = 1 << 20
	// buildTimeout bounds the reads for a document.
	buildTimeout = 10 * time.Minute
)

// cache holds the documents that were used recently, compressed with gzip. It builds one at a time.
type cache struct {
	// building has an element during a build.
	building chan struct{}
	// limit is the size in bytes from which a new document replaces others, 0 if there is none.
	limit int

	mu      sync.Mutex
	entries map[string]*entry
}

type entry struct {
	hash    string
	gzipped []byte
	expiry  *time.Timer
}

func newCache(limit int) *cache {
	return &cache{building: make(chan struct{}, 1), limit: limit, entries: map[string]*entry{}}
}

// get returns the document with this name and hash. It calls write if it does not have it.
func (c *cache) get(ctx context.Context, name, hash string, write func(context.Context, io.Writer) error) ([]byte, error) {
	if gzipped := c.find(name, hash); gzipped != nil {
		return gzipped, nil
	}
	select {
	case c.building <- struct{}{}:
		defer func() { <-c.building }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if gzipped := c.find(name, hash); gzipped != nil {
		return gzipped, nil
	}
	// On a slow box, the client may give up first. Its next attempt should find the document.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), buildTimeout)
	defer cancel()
	defer memory.Spike()()
	gzipped, err := compress(func(w io.Writer) error { return write(ctx, w) })
	if err == nil {
		c.put(name, &entry{hash: hash, gzipped: gzipped})
	}
	return gzipped, err
}

func (c *cache) find(name, hash string) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[name]
	if e == nil || e.hash != hash {
		return nil
	}
	e.expiry.Reset(keepTime)
	return e.gzipped
}

func (c *cache) put(name string, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := len(e.gzipped)
	for other, old := range c.entries {
		if size += len(old.gzipped); other == name || c.limit > 0 && size > c.limit {
			old.expiry.Stop()
			delete(c.entries, other)
		}
	}
	c.entries[name] = e
	e.expiry = time.AfterFunc(keepTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.entries[name] == e {
			delete(c.entries, name)
		}
	})
}

// compress returns what write writes, compressed with gzip. Writes to its writer do not fail.
func compress(write func(io.Writer) error) ([]byte, error) {
	var out bytes.Buffer
	zw := gzip.NewWriter(&out)
	if err := write(zw); err != nil {
		return nil, err
	}
	_ = zw.Close()                       // writing to a buffer cannot fail
	return bytes.Clone(out.Bytes()), nil // the buffer can be twice as large
}

func compressBytes(data []byte) []byte {
	gzipped, _ := compress(func(w io.Writer) error { _, err := w.Write(data); return err }) // see compress
	return gzipped
}
