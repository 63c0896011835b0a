package restic

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"skiff/internal/files/objectstore"
)

// The tests of the program skiff-backup cover the format, with restic as the referee.

func newRepository(t *testing.T) *Repository {
	return &Repository{objectstore.Directory{Path: t.TempDir()}, Secrets{Key: KeyFrom(bytes.Repeat([]byte{7}, KeySize))}}
}

func TestIndexBeyondMemory(t *testing.T) {
	x := index{tempDir: t.TempDir()}
	nth := func(n int) entry {
		return entry{Handle: Handle{Hash(fmt.Append(nil, n)), Data}, Offset: uint32(n), Length: 40, Uncompressed: uint32(n % 2)}
	}
	const count = 3*pageSize + 5
	for n := range count {
		if err := x.add(packed{nth(n).ID, []entry{nth(n)}}, 1); err != nil {
			t.Fatal(err)
		}
	}
	for n := range count + 1000 {
		found, err := x.find(nth(n).Handle)
		if err != nil || n >= count && len(found) > 0 || n < count && (len(found) != 1 || found[0].entry != nth(n) || found[0].pack.id != nth(n).ID) {
			t.Fatalf("blob %d: %+v, %v", n, found, err)
		}
	}
}

func TestLocks(t *testing.T) {
	ctx, r, nothing := t.Context(), newRepository(t), func(*Repository) error { return nil }
	if err := r.Locked(ctx, true, func(former *Repository) error {
		err := errors.Join(former.Forget(ctx, ID{}), r.Locked(ctx, false, nothing))
		if former.Forget(ctx, ID{}) == nil || former.AddSnapshot(ctx, &Snapshot{}, Snapshot{}) == nil {
			t.Error("a former leader can still change the repository")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	_, err := r.write(ctx, "locks", encode(lockFile{Time: time.Now(), Hostname: "laptop", PID: 1}))
	if shared, exclusive := r.Locked(ctx, false, nothing), r.Locked(ctx, true, nothing); err != nil || shared != nil || exclusive == nil {
		t.Errorf("while restic reads: %v, %v, %v", err, shared, exclusive)
	}
}

// TestLyingIndex swaps two blobs in the index, as a node can, so that the pack of the used one seems unused.
func TestLyingIndex(t *testing.T) {
	ctx, r := t.Context(), newRepository(t)
	b, _ := r.Blobs(ctx, "")
	w := b.NewWriter(ctx)
	used, _ := w.Save(Data, []byte("1"))
	err := w.Flush()
	_, _ = w.Save(Data, []byte("2"))
	tree := w.NewTree()
	err = errors.Join(err, w.Flush(), tree.Add(Node{Name: Root, Type: File, Content: []ID{used}}))
	root, _ := tree.Save()
	first, _ := b.index.entries(b.index.packs[0])
	second, _ := b.index.entries(b.index.packs[1])
	err = errors.Join(err, w.Flush(), removeAll(ctx, r.Store, "index"), w.list(packed{b.index.packs[0].id, second}), w.list(packed{b.index.packs[1].id, first}), w.Flush())
	if _, failed := r.Maintain(ctx, Maintenance{Trees: []ID{root}}, ""); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	b, _ = r.Blobs(ctx, "")
	if got, err := b.Load(ctx, used, &Buffer{}); string(got) != "1" {
		t.Errorf("got %q, %v", got, err)
	}
}
