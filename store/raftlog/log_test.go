package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// memFile is an in-memory File that records what was synced, and fails on demand.
type memFile struct {
	live, durable []byte
	pending       []func(buf []byte)
	syncs         int
	err           error
}

func (m *memFile) ReadAt(b []byte, off int64) (int, error) { return copy(b, m.live[off:]), nil }

func (m *memFile) WriteAt(b []byte, off int64) (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	b = append([]byte(nil), b...)
	copy(m.live[off:], b)
	m.pending = append(m.pending, func(buf []byte) { copy(buf[off:], b) })
	return len(b), nil
}

func (m *memFile) Sync() error {
	if m.err != nil {
		return m.err
	}
	m.syncs++
	m.durable, m.pending = append([]byte(nil), m.live...), nil
	return nil
}

func (m *memFile) Close() error { return nil }

// cut discards a random part of the data that was not synced.
func (m *memFile) cut(rnd *rand.Rand) {
	buf := append([]byte(nil), m.durable...)
	for _, w := range m.pending {
		if rnd.IntN(2) == 0 {
			w(buf)
		}
	}
	m.live, m.durable, m.pending = buf, append([]byte(nil), buf...), nil
}

// disk keeps the journals between openings.
type disk struct {
	t     *testing.T
	dir   string
	files map[string]*memFile
	size  int64
}

func newDisk(t *testing.T, size int64) *disk {
	return &disk{t: t, dir: t.TempDir(), files: map[string]*memFile{}, size: size}
}

func (d *disk) buffer() string { return filepath.Join(d.dir, "buffer") }

func (d *disk) open() *Log {
	d.t.Helper()
	l, err := Open(Options{
		Dir: d.dir, JournalSize: d.size, Buffer: d.buffer(),
		Renewal: func(data []byte) (uint32, bool) {
			if !strings.HasPrefix(string(data), "vr") {
				return 0, false
			}
			return uint32(data[2]), true
		},
		Volatile: func(data []byte) bool { return strings.HasPrefix(string(data), "v") },
		OpenFile: func(path string, size int64) (File, error) {
			name := filepath.Base(path)
			if _, err := os.Stat(path); err != nil {
				// The file on disk only provides the name.
				d.files[name] = &memFile{live: make([]byte, size), durable: make([]byte, size)}
				return d.files[name], os.WriteFile(path, nil, 0o600)
			}
			return d.files[name], nil
		},
	})
	if err != nil {
		d.t.Fatal(err)
	}
	l.SetConfiguration(raft.Configuration{Servers: make([]raft.Server, 1)})
	return l
}

func entry(index uint64, data string) *raft.Log {
	return &raft.Log{
		Index: index, Term: 1 + index/100, Type: raft.LogCommand,
		Data: []byte(data), Extensions: []byte("x"), AppendedAt: time.Unix(int64(index), 5),
	}
}

func contents(t *testing.T, l *Log) map[uint64]string {
	t.Helper()
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	out := map[uint64]string{}
	for i := first; i > 0 && i <= last; i++ {
		var got raft.Log
		if err := l.GetLog(i, &got); err != nil {
			t.Fatalf("GetLog(%d): %v", i, err)
		}
		if got.Index != i {
			t.Fatalf("GetLog(%d) returned entry %d", i, got.Index)
		}
		out[i] = string(got.Data)
	}
	return out
}

func TestEntriesComeBack(t *testing.T) {
	d := newDisk(t, 64<<10)
	l := d.open()
	want := entry(1, "d1")
	if err := l.StoreLogs([]*raft.Log{want, entry(2, "")}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		var got raft.Log
		if err := l.GetLog(1, &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(*want, got); diff != "" {
			t.Errorf("entry (-want +got):\n%s", diff)
		}
		if err := l.GetLog(3, &got); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("GetLog of a missing entry: %v", err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = d.open()
	}
	_ = l.Close()
}

// TestSyncs checks that volatile entries are not synced until there is a durable one, or until
// there are too many.
func TestSyncs(t *testing.T) {
	d := newDisk(t, 1<<20)
	l := d.open()
	defer l.Close()
	base := d.files["journal.0"].syncs
	syncs := func() int { return d.files["journal.0"].syncs - base }
	index := uint64(0)
	store := func(data ...string) {
		t.Helper()
		var logs []*raft.Log
		for _, s := range data {
			index++
			logs = append(logs, entry(index, s))
		}
		if err := l.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
	}
	store("v", "v")
	store("v")
	if n := syncs(); n != 0 {
		t.Errorf("volatile entries cost %d syncs", n)
	}
	store("v", "d")
	if n := syncs(); n != 1 {
		t.Errorf("%d syncs after a durable entry, want 1", n)
	}
	store("v" + strings.Repeat("x", MaxUnsynced))
	if n := syncs(); n != 2 {
		t.Errorf("%d syncs after many bytes of volatile entries, want 2", n)
	}
	// With a second server, others rely on what this one acknowledges.
	l.SetConfiguration(raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter}, {Suffrage: raft.Voter}}})
	store("v")
	if n := syncs(); n != 3 {
		t.Errorf("%d syncs after a volatile entry among two servers, want 3", n)
	}
}

// TestPowerCuts appends, deletes and reopens at random, with power cuts, and checks that the log
// never loses durable entries.
func TestPowerCuts(t *testing.T) {
	for seed := range uint64(32) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			powerCuts(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func powerCuts(t *testing.T, rnd *rand.Rand) {
	d := newDisk(t, headerSize+2000)
	l := d.open()
	want := map[uint64]string{}
	last, durable := uint64(0), uint64(0)
	for step := range 60 {
		switch rnd.IntN(8) {
		case 0: // power cut
			for _, f := range d.files {
				f.cut(rnd)
			}
			if err := os.Remove(d.buffer()); err != nil {
				t.Fatal(err)
			}
			l = d.open()
			got, _ := l.LastIndex()
			if got < durable || got > last {
				t.Fatalf("step %d: last entry is %d, durable were %d, written %d", step, got, durable, last)
			}
			for i := got + 1; i <= last; i++ {
				delete(want, i)
			}
			last, durable = got, got
		case 1: // crash of the process
			l = d.open()
			if got, _ := l.LastIndex(); got != last {
				t.Fatalf("step %d: last entry is %d, written %d", step, got, last)
			}
		case 2: // compaction
			if first, _ := l.FirstIndex(); last > first+5 {
				for i := first; i <= first+3; i++ {
					delete(want, i)
				}
				if err := l.DeleteRange(first, first+3); err != nil {
					t.Fatal(err)
				}
			}
		case 3: // a new leader disagrees
			if first, _ := l.FirstIndex(); last > first+3 {
				if err := l.DeleteRange(last-2, last); err != nil {
					t.Fatal(err)
				}
				for i := last - 2; i <= last; i++ {
					delete(want, i)
				}
				last -= 3
				durable = min(durable, last)
			}
		default:
			var logs []*raft.Log
			kind := []string{"v", "d", "vr1", "vr2"}[rnd.IntN(4)]
			for range 1 + rnd.IntN(4) {
				last++
				e := entry(last, fmt.Sprintf("%s%d.%d%s", kind, step, last, strings.Repeat(".", rnd.IntN(200))))
				want[last] = string(e.Data)
				logs = append(logs, e)
			}
			if err := l.StoreLogs(logs); err != nil {
				t.Fatal(err)
			}
			if kind == "d" {
				durable = last
			}
		}
		check(t, l, want, step)
	}
	_ = l.Close()
}

// check checks that l has the entries of want. Older entries may still exist after a crash during a
// compaction.
func check(t *testing.T, l *Log, want map[uint64]string, step int) {
	t.Helper()
	got := contents(t, l)
	for i, data := range want {
		if got[i] != data {
			t.Fatalf("step %d: entry %d is %q, want %q", step, i, got[i], data)
		}
	}
	if last, _ := l.LastIndex(); len(want) > 0 && want[last] == "" {
		t.Fatalf("step %d: there is an entry %d", step, last)
	}
}

func TestGap(t *testing.T) {
	d := newDisk(t, 64<<10)
	l := d.open()
	for _, i := range []uint64{1, 2, 3, 100, 101} {
		if err := l.StoreLog(entry(i, "d")); err != nil {
			t.Fatal(err)
		}
	}
	_ = l.Close()
	l = d.open()
	defer l.Close()
	var got raft.Log
	for _, i := range []uint64{3, 100, 101} {
		if err := l.GetLog(i, &got); err != nil || got.Index != i {
			t.Errorf("GetLog(%d): entry %d, %v", i, got.Index, err)
		}
	}
	if err := l.GetLog(50, &got); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("GetLog(50): %v", err)
	}
	if err := l.StoreLog(entry(101, "d")); err == nil {
		t.Error("an entry was stored twice")
	}
}

func TestGreaterThanJournal(t *testing.T) {
	d := newDisk(t, headerSize+1000)
	l := d.open()
	big := strings.Repeat("x", 5000)
	for i, data := range []string{"d1", big, "d3", "v4"} {
		if err := l.StoreLog(entry(uint64(i+1), data)); err != nil {
			t.Fatal(err)
		}
	}
	want := map[uint64]string{1: "d1", 2: big, 3: "d3", 4: "v4"}
	for range 2 {
		if diff := cmp.Diff(want, contents(t, l)); diff != "" {
			t.Errorf("log (-want +got):\n%s", diff)
		}
		_ = l.Close()
		l = d.open()
	}
	_ = l.Close()
}

// TestFailedSync checks that a journal accepts no entries after a failed sync, because the kernel
// may have dropped the pages and report success the next time. This also applies to a full disk,
// and the error must not say that nothing was changed.
func TestFailedSync(t *testing.T) {
	for _, failure := range []error{syscall.EIO, syscall.ENOSPC} {
		d := newDisk(t, 64<<10)
		l := d.open()
		d.files["journal.0"].err = failure
		for _, when := range []string{"at the time", "afterwards"} {
			if err := l.StoreLog(entry(1, "d")); err == nil || !strings.Contains(err.Error(), failure.Error()) || errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%s: got %v", when, err)
			}
			d.files["journal.0"].err = nil
		}
		_ = l.Close()
	}
}

// TestOpenOnFullDisk checks that the log can be reopened if there is no space for the next journal.
func TestOpenOnFullDisk(t *testing.T) {
	full := false
	options := Options{Dir: t.TempDir(), JournalSize: 64 << 10}
	options.OpenFile = func(path string, size int64) (File, error) {
		if info, err := os.Stat(path); full && (err != nil || info.Size() < size) {
			return nil, errors.Join(syscall.ENOSPC, os.WriteFile(path, nil, 0o600))
		}
		return openFile(path, size)
	}
	l, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	full = true
	last := uint64(0)
	for ; err == nil; last++ {
		err = l.StoreLog(entry(last+1, strings.Repeat("d", 10<<10)))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(options); err != nil {
		t.Fatal(err)
	}
	if n, err := l.LastIndex(); err != nil || n != last-1 {
		t.Errorf("the last entry is %d, %v; want %d", n, err, last-1)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

func TestDamagedHeader(t *testing.T) {
	d := newDisk(t, 64<<10)
	_ = d.open().Close()
	d.files["journal.0"].live[9] ^= 1
	if _, err := openJournal("journal.0", d.files["journal.0"], d.size); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("open: %v", err)
	}
}

// TestJournalsComeAndGo checks that the files of journals covered by a snapshot are removed, except
// for one that is reused.
func TestJournalsComeAndGo(t *testing.T) {
	d := newDisk(t, headerSize+1000)
	l := d.open()
	files := func() int {
		names, err := filepath.Glob(filepath.Join(d.dir, journalPrefix+"*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	index := uint64(0)
	for round := range 20 {
		for range 50 {
			index++
			if err := l.StoreLog(entry(index, "d"+strings.Repeat(".", 100))); err != nil {
				t.Fatal(err)
			}
		}
		if n := files(); n < 6 {
			t.Errorf("round %d: 50 entries are in %d files", round, n)
		}
		first, _ := l.FirstIndex()
		if err := l.DeleteRange(first, index-3); err != nil {
			t.Fatal(err)
		}
		if n := files(); n > 3 {
			t.Errorf("round %d: 3 entries are in %d files", round, n)
		}
	}
	_ = l.Close()
	l = d.open()
	defer l.Close()
	if last, _ := l.LastIndex(); last != index || len(contents(t, l)) < 3 {
		t.Errorf("the last entry is %d, not %d", last, index)
	}
}

// TestCommitIndex checks that the commit index after a start is the one in the last entry, and that
// a journal of an earlier format remains readable for earlier versions.
func TestCommitIndex(t *testing.T) {
	d := newDisk(t, 64<<10)
	l := d.open()
	reopened := func() uint64 {
		t.Helper()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = d.open()
		return l.GetCommitIndex()
	}
	store := func(index, committed uint64) {
		t.Helper()
		l.StageCommitIndex(committed)
		if err := l.StoreLog(entry(index, "d")); err != nil {
			t.Fatal(err)
		}
	}
	store(1, 0)
	store(2, 1)
	store(3, 2)
	l.StageCommitIndex(3)
	if got := reopened(); got != 2 {
		t.Errorf("%d entries are committed, the last one knew of 2", got)
	}
	if err := l.DeleteRange(3, 3); err != nil {
		t.Fatal(err)
	}
	if got := reopened(); got != 1 {
		t.Errorf("%d entries are committed, the last one that is left knew of 1", got)
	}
	l.active().version = committedVersion - 1
	store(3, 2)
	if got := reopened(); got != 0 {
		t.Errorf("an earlier format tells of %d committed entries", got)
	}
	_ = l.Close()
}

func FuzzJournal(f *testing.F) {
	for _, committed := range []uint64{0, 1} {
		buf, _ := appendRecord(nil, 7, entry(2, "hello"), committed)
		f.Add(buf)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		file := &memFile{live: make([]byte, headerSize+len(data))}
		j := &journal{file: file, size: int64(len(file.live))}
		if err := j.reset(7); err != nil {
			t.Fatal(err)
		}
		copy(file.live[headerSize:], data)
		j, err := openJournal("j", file, j.size)
		if err != nil {
			t.Fatal(err)
		}
		for i := j.first; j.has(i); i++ {
			var log raft.Log
			if _, err := j.get(i, &log); err == nil && log.Index != i {
				t.Errorf("entry %d has index %d", i, log.Index)
			}
		}
	})
}
