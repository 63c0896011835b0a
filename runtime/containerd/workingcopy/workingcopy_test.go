package workingcopy

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

var options = &bbolt.Options{NoSync: true, NoGrowSync: true}

// box has a database and its open working copy.
type box struct {
	*Copy
	t   *testing.T
	dir string
	db  *bbolt.DB
}

func (b *box) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func newBox(t *testing.T) *box {
	b := &box{t: t, dir: t.TempDir()}
	b.open()
	t.Cleanup(b.close)
	return b
}

func (b *box) file(name string) string { return filepath.Join(b.dir, name) }

func (b *box) open() {
	var err error
	b.Copy, err = Open(b.file("disk/db"), b.file("run/db"), options)
	b.check(err)
	b.db, err = bbolt.Open(b.file("run/db"), 0o600, options)
	b.check(err)
}

func (b *box) close() { b.check(errors.Join(b.db.Close(), b.Close())) }

// change makes random changes.
func (b *box) change(db *bbolt.DB, rnd *rand.Rand) {
	b.check(db.Update(func(tx *bbolt.Tx) error {
		for range 30 { // errors are for keys that are missing, or of the other kind
			at, _ := tx.CreateBucketIfNotExists([]byte{byte(rnd.IntN(2))})
			for at != nil && rnd.IntN(6) > 0 {
				switch key := []byte{byte(rnd.IntN(8))}; rnd.IntN(7) {
				case 0:
					_ = at.Delete(key)
				case 1:
					_ = at.DeleteBucket(key)
				case 2:
					_, _ = at.NextSequence()
				case 3, 4:
					_ = at.Put(key, make([]byte, rnd.IntN(3)*rnd.IntN(3000)))
				default:
					at, _ = at.CreateBucketIfNotExists(key)
				}
			}
		}
		return nil
	}))
}

func (b *box) dump(db *bbolt.DB) string {
	var text strings.Builder
	var list func(*bbolt.Bucket) error
	list = func(at *bbolt.Bucket) error {
		fmt.Fprint(&text, "{", at.Sequence())
		defer text.WriteString("}")
		return at.ForEach(func(key, value []byte) error {
			if fmt.Fprint(&text, key, len(value), crc32.ChecksumIEEE(value)); at.Bucket(key) != nil {
				return list(at.Bucket(key))
			}
			return nil
		})
	}
	b.check(db.View(func(tx *bbolt.Tx) error { return list(tx.Cursor().Bucket()) }))
	return text.String()
}

func TestSave(t *testing.T) {
	b, rnd := newBox(t), rand.New(rand.NewPCG(1, 2))
	for round := range 100 {
		for range 1 + rnd.IntN(3) {
			b.change(b.db, rnd)
		}
		b.check(b.Save(b.db))
		if got, want := b.dump(b.disk), b.dump(b.db); got != want {
			t.Fatalf("round %d: the disk has\n%s\nwant\n%s", round, got, want)
		}
		before := lastTransaction(b.disk)
		b.check(b.db.Update(func(*bbolt.Tx) error { return nil }))
		if b.check(b.Save(b.db)); lastTransaction(b.disk) != before {
			t.Fatalf("round %d: the disk was written to without a change", round)
		}
	}
}

func TestRestart(t *testing.T) {
	for name, tc := range map[string]struct {
		between   func(b *box) error
		keepsCopy bool
	}{
		"crash":                    {func(*box) error { return nil }, true},
		"crash just after a save":  {func(b *box) error { return os.WriteFile(b.basePath(), fmt.Append(nil, 2), 0o600) }, true},
		"crash while it is copied": {func(b *box) error { return os.Remove(b.basePath()) }, false},
		"power cut":                {func(b *box) error { return os.RemoveAll(b.file("run")) }, false},
		"new disk":                 {func(b *box) error { return os.RemoveAll(b.file("disk")) }, false},
		"another program": {func(b *box) error {
			db, err := bbolt.Open(b.file("disk/db"), 0, options)
			b.check(err)
			b.change(db, rand.New(rand.NewPCG(3, 4)))
			b.change(db, rand.New(rand.NewPCG(5, 6)))
			return db.Close()
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b, rnd := newBox(t), rand.New(rand.NewPCG(1, 2))
			for range 2 { // the disk is then at transaction 3
				b.change(b.db, rnd)
				b.check(b.Save(b.db))
			}
			b.change(b.db, rnd)
			want := b.dump(b.db)
			b.close()
			b.check(tc.between(b))
			if b.open(); !tc.keepsCopy {
				want = b.dump(b.disk)
			}
			if got := b.dump(b.db); got != want || b.Loaded == tc.keepsCopy {
				t.Errorf("loaded is %v, and the copy has\n%s\nwant\n%s", b.Loaded, got, want)
			}
		})
	}
}

// TestFreePages checks that a restart gives back free pages, and keeps what was not saved.
func TestFreePages(t *testing.T) {
	b, rnd := newBox(t), rand.New(rand.NewPCG(1, 2))
	for range 20 {
		b.change(b.db, rnd)
	}
	b.putNoise(rnd, 2*smallCopy)
	b.close()
	if b.open(); b.Loaded {
		t.Error("a copy that is in use was made again")
	}
	b.putNoise(rnd, 1)
	want := b.dump(b.db)
	b.close()
	b.open()
	info, err := os.Stat(b.file("run/db"))
	if b.check(err); info.Size() > smallCopy || b.dump(b.db) != want {
		t.Errorf("the copy has %d bytes, and\n%s\nwant\n%s", info.Size(), b.dump(b.db), want)
	}
	b.change(b.db, rnd)
	if b.check(b.Save(b.db)); b.dump(b.disk) != b.dump(b.db) {
		t.Error("a change of the new copy was not saved")
	}
}

// TestSavePacked cuts the power after each few saves.
func TestSavePacked(t *testing.T) {
	b, rnd := newBox(t), rand.New(rand.NewPCG(1, 2))
	packed := 0
	for round := range 60 {
		for range 1 + rnd.IntN(3) {
			b.change(b.db, rnd)
			if rnd.IntN(8) == 0 {
				b.putNoise(rnd, maxPacked)
			}
			b.check(b.SavePacked(b.db))
		}
		want := b.dump(b.db)
		if b.dump(b.disk) != want {
			packed++
		}
		if rnd.IntN(8) == 0 {
			if b.check(b.Save(b.db)); b.dump(b.disk) != want {
				t.Fatalf("round %d: Save has not applied the packed changes", round)
			}
		}
		b.change(b.db, rnd)
		if b.cutPower(); b.dump(b.db) != want {
			t.Fatalf("round %d: the copy has\n%s\nwant\n%s", round, b.dump(b.db), want)
		}
	}
	if packed < 10 || packed == 60 {
		t.Errorf("the changes were packed in %d of 60 rounds", packed)
	}
}

func TestDamagedPack(t *testing.T) {
	b, rnd := newBox(t), rand.New(rand.NewPCG(1, 2))
	b.change(b.db, rnd)
	b.check(b.Save(b.db))
	want := b.dump(b.db)
	b.putNoise(rnd, 100)
	b.check(b.SavePacked(b.db))
	b.check(b.disk.Update(func(tx *bbolt.Tx) error {
		value := bytes.Clone(tx.Bucket(packedName).Get(packedName))
		value[len(value)/2]++
		return tx.Bucket(packedName).Put(packedName, value)
	}))
	if b.cutPower(); b.dump(b.db) != want {
		t.Errorf("the copy has\n%s\nwant what Save has written\n%s", b.dump(b.db), want)
	}
}

func (b *box) cutPower() {
	b.close()
	b.check(os.RemoveAll(b.file("run")))
	b.open()
}

// putNoise adds a value that cannot be compressed.
func (b *box) putNoise(rnd *rand.Rand, size int) {
	noise := make([]byte, size)
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}
	b.check(b.db.Update(func(tx *bbolt.Tx) error {
		at, err := tx.CreateBucketIfNotExists([]byte("noise"))
		if err != nil {
			return err
		}
		return at.Put([]byte("value"), noise)
	}))
}
