package restic

import (
	"encoding/binary"
	"fmt"
	"os"
	"sort"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// recordSize is the length of an offset, and of the longest entry of a header.
	recordSize = 4 + 41
	// pageSize is the number of records that are kept in memory, and that go to the file together.
	pageSize = 1 << 16
)

// index finds blobs with about ten bytes of memory for each. It is a chained hash table of parts of their IDs. The
// full records of large repositories are in a temporary file, which the kernel caches if it can. It is safe for
// concurrent use.
type index struct {
	tempDir string

	mu sync.RWMutex
	// packs are in the order of their records.
	packs []pack
	count uint32
	// buckets and link.next have the numbers of records, plus one.
	buckets []uint32
	links   []*[pageSize]link
	// file has all full pages of records, and page the rest.
	file *os.File
	page []byte
}

type link struct{ hash, next uint32 }

// pack has the records from first to before end.
type pack struct {
	id         ID
	size       int64
	first, end uint32
}

// location is a record of the index.
type location struct {
	entry
	number uint32
	pack   pack
}

func hashOf(id ID) uint32 { return binary.LittleEndian.Uint32(id[:]) }

func (x *index) link(n uint32) *link { return &x.links[n/pageSize][n%pageSize] }

func (x *index) add(p packed, size int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.packs = append(x.packs, pack{p.ID, size, x.count, x.count + uint32(len(p.Blobs))})
	for _, e := range p.Blobs {
		if x.count%pageSize == 0 {
			if err := x.turnPage(); err != nil {
				return fmt.Errorf("write the temporary index: %w", err)
			}
		}
		var record [recordSize]byte
		e.appendTo(binary.LittleEndian.AppendUint32(record[:0], e.Offset))
		x.page, x.link(x.count).hash = append(x.page, record[:]...), hashOf(e.ID)
		x.chain(x.count)
		x.count++
	}
	return nil
}

func (x *index) chain(n uint32) {
	l := x.link(n)
	bucket := &x.buckets[l.hash%uint32(len(x.buckets))]
	l.next, *bucket = *bucket, n+1
}

func (x *index) turnPage() (err error) {
	if x.count > 0 && x.file == nil {
		if x.file, err = TempFile(x.tempDir); err != nil {
			return err
		}
	}
	if x.count > 0 {
		if _, err := x.file.Write(x.page); err != nil {
			return err
		}
	}
	x.page, x.links = x.page[:0], append(x.links, new([pageSize]link))
	if int(x.count) >= 4*len(x.buckets) {
		x.buckets = make([]uint32, max(x.count/2, pageSize/2))
		for n := range x.count {
			x.chain(n)
		}
	}
	return nil
}

// TempFile returns a file without a name on the disk with dir.
func TempFile(dir string) (*os.File, error) {
	if f, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600); err == nil {
		return f, nil
	}
	f, err := os.CreateTemp(dir, ".skiff-backup-") // NFS has no O_TMPFILE
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// record returns a record. The caller holds x.mu.
func (x *index) record(n uint32) (entry, error) {
	var record [recordSize]byte
	if int(n/pageSize) == len(x.links)-1 {
		copy(record[:], x.page[n%pageSize*recordSize:])
	} else if _, err := x.file.ReadAt(record[:], int64(n)*recordSize); err != nil {
		return entry{}, fmt.Errorf("read the temporary index: %w", err)
	}
	e, _ := parseEntry(record[4:])
	e.Offset = binary.LittleEndian.Uint32(record[:])
	return e, nil
}

// find returns all copies of a blob.
func (x *index) find(h Handle) (found []location, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.count == 0 {
		return nil, nil
	}
	hash := hashOf(h.ID)
	for next := x.buckets[hash%uint32(len(x.buckets))]; next != 0; next = x.link(next - 1).next {
		n := next - 1
		if x.link(n).hash != hash {
			continue
		}
		if e, err := x.record(n); err != nil {
			return nil, err
		} else if e.Handle == h {
			found = append(found, location{e, n, x.packs[sort.Search(len(x.packs), func(i int) bool { return x.packs[i].end > n })]})
		}
	}
	return found, nil
}

func (x *index) entries(p pack) (entries []entry, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	entries = make([]entry, p.end-p.first)
	for i := 0; err == nil && i < len(entries); i++ {
		entries[i], err = x.record(p.first + uint32(i))
	}
	return entries, err
}
