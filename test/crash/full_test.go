package crash

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/raftlog"
)

// TestFullDisk fills the store's disk, and takes each block and inode that becomes free. Objects can still be changed
// without end, and deleted; a namespace that adds too many is refused with an error that says so, and others are not.
// No acknowledged write is lost. When there is space again, all writes continue without a restart.
func TestFullDisk(t *testing.T) {
	t.Run("early flushes", func(t *testing.T) { testFullDisk(t, "tmpfs", 256<<10, 100) })
	t.Run("late flushes", func(t *testing.T) { testFullDisk(t, "tmpfs", 64<<20, 1<<30) })
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) { testFullDisk(t, kind, 256<<10, 0) })
	}
}

// smallDisk mounts a new file system of a kind, and returns its directory.
func smallDisk(t *testing.T, kind string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	script := fmt.Sprintf("mount -t tmpfs -o size=48m,nr_inodes=200 skiff-full %s", dir)
	if kind != "tmpfs" {
		if _, err := exec.LookPath("mkfs." + kind); err != nil {
			t.Skipf("needs mkfs.%s: run scripts/deps", kind)
		}
		script = fmt.Sprintf("truncate -s 320M %s && mkfs.%s -q %[1]s && mount -o loop %[1]s %[3]s", image, kind, dir)
	}
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

func testFullDisk(t *testing.T, kind string, flushBytes, snapshotEntries int) {
	dir := smallDisk(t, kind)
	cfg := cluster.Config{
		Dir:         filepath.Join(dir, "store"),
		Logger:      slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		JournalSize: 1 << 20, FlushBytes: flushBytes, SnapshotEntries: snapshotEntries,
	}
	s, err := cluster.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	acked := map[string]int64{}
	put := func(ctx context.Context, key string, size int) error {
		value := make([]byte, size)
		rand.Read(value)
		revs, err := s.Txn(ctx, store.Op{Key: key, Value: value, Expect: store.AnyRevision})
		if err == nil {
			acked[key] = revs[0]
		}
		return err
	}
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	for round := range 2 {
		must("a write before the disk is full", put(t.Context(), "leases/bystander/busy", 40<<10))
		hog := filepath.Join(dir, "hog")
		must("the hog's directory", os.Mkdir(hog, 0o700))
		for i := range 200 { // more than all journals hold
			if i%20 == 0 || kind == "tmpfs" { // an allocation that fails takes long on Btrfs
				takeAll(hog)
			}
			must(fmt.Sprint("change ", i), put(t.Context(), "leases/bystander/busy", 40<<10))
		}
		var refused error
		for i := 0; refused == nil && i < 100; i++ {
			refused = put(t.Context(), fmt.Sprintf("pods/mallory/%d-%d", round, i), 10<<10)
		}
		if !errors.Is(refused, store.ErrNoSpace) {
			t.Fatalf("round %d: adding to a full disk: %v, want %v", round, refused, store.ErrNoSpace)
		}
		must("another namespace", put(t.Context(), fmt.Sprint("pods/bystander/", round), 10<<10))
		doomed := fmt.Sprintf("pods/mallory/%d-0", round)
		must("a mark for deletion", put(store.WithReserve(t.Context()), doomed, 10<<10+100))
		_, err := s.Txn(store.WithReserve(t.Context()), store.Op{Key: doomed, Expect: store.AnyRevision})
		must("a deletion", err)
		delete(acked, doomed)
		checkAcked(t, s, acked)
		must("free the disk", os.RemoveAll(hog))
		waitWritable(t, s)
	}
	must("close", s.Close())
	s, err = cluster.Open(cfg)
	must("open", err)
	checkAcked(t, s, acked)
	must("close", s.Close())
}

// takeAll allocates the free blocks of the disk with dir, and some of its free inodes.
func takeAll(dir string) {
	if f, err := os.OpenFile(filepath.Join(dir, "blocks"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err == nil {
		for size := int64(64 << 20); size >= 4096; {
			if end, _ := f.Seek(0, io.SeekEnd); syscall.Fallocate(int(f.Fd()), 0, end, size) != nil {
				size /= 4
			}
		}
		_ = f.Close()
	}
	for i := 0; i < 200 && os.WriteFile(filepath.Join(dir, rand.Text()), nil, 0o600) == nil; {
		i++
	}
}

// TestFilledByObjects adds objects until the disk is full. All of them can be deleted, and then there is room again.
func TestFilledByObjects(t *testing.T) {
	s, err := cluster.Open(cluster.Config{Dir: filepath.Join(smallDisk(t, "tmpfs"), "store"), JournalSize: 1 << 20, FlushBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() //nolint:errcheck // the disk is thrown away
	value, count := make([]byte, 100<<10), 0
	for ; err == nil; count++ {
		rand.Read(value)
		_, err = s.Txn(t.Context(), store.Op{Key: fmt.Sprint("configmaps/mallory/", count), Value: value})
	}
	if !errors.Is(err, store.ErrNoSpace) {
		t.Fatal(err)
	}
	if _, err := s.Txn(t.Context(), store.Op{Key: "configmaps/bystander/small", Value: value[:1000]}); err != nil {
		t.Errorf("another namespace: %v", err)
	}
	for i := range count - 1 {
		key := fmt.Sprint("configmaps/mallory/", i)
		for _, value := range [][]byte{append(value, "deletionTimestamp"...), nil} {
			if _, err := s.Txn(store.WithReserve(t.Context()), store.Op{Key: key, Value: value, Expect: store.AnyRevision}); err != nil {
				t.Fatalf("delete %s of %d: %v", key, count, err)
			}
		}
	}
	waitWritable(t, s)
}

// TestDeletionsMakeRoom checks that a full disk gets back what was reserved for snapshots of deleted objects, without
// waiting for the next snapshot.
func TestDeletionsMakeRoom(t *testing.T) {
	random := make([]byte, 100<<10)
	rand.Read(random)
	for name, tc := range map[string]struct {
		value   []byte
		restart bool
	}{
		"random":       {value: random},
		"compressible": {value: bytes.Repeat(random[:1<<10], 100)},
		"restart":      {value: random, restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := smallDisk(t, "tmpfs")
			cfg := cluster.Config{Dir: filepath.Join(dir, "store"), JournalSize: 1 << 20, FlushBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)}
			s, err := cluster.Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = s.Close() }()
			set := func(i int, value []byte) error {
				_, err := s.Txn(t.Context(), store.Op{Key: fmt.Sprint("configmaps/a/", i), Value: value, Expect: store.AnyRevision})
				return err
			}
			count := 0
			for ; err == nil; count++ {
				if count == 70 {
					takeSpace(t, filepath.Join(dir, "hog"))
				}
				err = set(count, tc.value)
			}
			if !errors.Is(err, store.ErrNoSpace) {
				t.Fatal(err)
			}
			for i := range count {
				if err := set(i, nil); err != nil {
					t.Fatal(err)
				}
			}
			if tc.restart {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				if s, err = cluster.Open(cfg); err != nil {
					t.Fatal(err)
				}
			}
			waitWritable(t, s)
		})
	}
}

func takeSpace(t *testing.T, ballast string) {
	t.Helper()
	f, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // its contents do not matter
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

func checkAcked(t *testing.T, s store.Store, acked map[string]int64) {
	t.Helper()
	for key, rev := range acked {
		item, _, err := s.Get(t.Context(), key, store.ReadOptions{})
		if err != nil || item.Revision != rev {
			t.Errorf("%s is at revision %d (%v), %d was acknowledged", key, item.Revision, err, rev)
		}
	}
}

// waitWritable checks that the store accepts a large write again. It may reject writes for as long as an
// election can take.
func waitWritable(t *testing.T, s store.Store) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for {
		_, err := s.Txn(ctx, store.Op{Key: "pods/after", Value: make([]byte, 200<<10), Expect: store.AnyRevision})
		if err == nil {
			return
		}
		if ctx.Err() != nil || !(errors.Is(err, store.ErrNoSpace) || errors.Is(err, store.ErrUnavailable)) {
			t.Fatalf("write with space on the disk: %v", err)
		}
	}
}

// TestVoteOnFullDisk checks that a server can always save its vote and a new term, because raft
// panics otherwise. The stable store allocates the space for that in advance.
func TestVoteOnFullDisk(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("skiff-full", dir, "tmpfs", 0, "size=2m"); err != nil {
		t.Skipf("cannot mount a small tmpfs (needs root): %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, 0) })
	if err := raftlog.CreateStable(dir); err != nil {
		t.Fatal(err)
	}
	takeSpace(t, filepath.Join(dir, "ballast"))
	for start := range uint64(10) {
		s, err := raftlog.OpenStable(dir)
		if err != nil {
			t.Fatal(err)
		}
		for term := start * 100; term < (start+1)*100; term++ {
			candidate := fmt.Sprintf("a-server-with-a-long-name-%d.example.com:6443", term%7)
			if err := errors.Join(
				s.SetUint64([]byte("CurrentTerm"), term), s.SetUint64([]byte("LastVoteTerm"), term), s.Set([]byte("LastVoteCand"), []byte(candidate)),
			); err != nil {
				t.Fatalf("vote in term %d: %v", term, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
