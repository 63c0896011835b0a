package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// DefaultJournalSize is a compromise between disk space and the frequency of switching files.
	DefaultJournalSize = 4 << 20
	// MaxUnsynced limits the bytes of records that a power cut can lose. Since a change has a
	// minimum size, it also limits their number.
	MaxUnsynced = 256 << 10
)

// Options configures a Log.
type Options struct {
	// Dir is the directory of the journals. It must exist.
	Dir string
	// JournalSize is the size of a journal in bytes, 0 for DefaultJournalSize.
	JournalSize int64
	// Spares is the number of empty journals that Reserve provides.
	Spares int
	// Volatile reports whether a power cut may lose a command.
	Volatile func(data []byte) bool
	// Renewal reports whether a volatile command only replaces values by similar ones, and returns a checksum of
	// their keys. Such commands are stored as differences, and wait in the Buffer.
	Renewal func(data []byte) (keys uint32, is bool)
	// Buffer is the path of a file in memory, which outlives the process; "" for none. Its directory must exist.
	Buffer string
	// Synced is called with the duration of each fdatasync in the write path.
	Synced func(time.Duration)
	// OpenFile replaces the function that opens journals. The files that it creates must appear in
	// Dir.
	OpenFile func(path string, size int64) (File, error)
}

// Log is the Raft log. It implements raft.LogStore, and is safe for concurrent use.
type Log struct {
	opts        Options
	serverCount atomic.Int32
	// committed is the last entry known to be committed, 0 for none.
	committed atomic.Uint64

	mu sync.RWMutex
	// journals hold the entries, oldest first. The last journal is written to, and only that one
	// may be empty.
	journals []*journal
	// spares are the next journals, in order.
	spares []*journal
	// buffer is nil if there is none. drainTimer is nil until it is first written to.
	buffer     *buffer
	drainTimer *time.Timer
	// generation is the latest generation of a journal.
	generation uint64
	// first and last are the bounds of the log, 0 if it is empty.
	first, last uint64
	// broken is set after a failed write that leaves the contents of the disk unknown. After that,
	// nothing is appended.
	broken error
	closed bool
}

// Open opens the log in opts.Dir, and creates it if it does not exist.
func Open(opts Options) (*Log, error) {
	opts.JournalSize = cmp.Or(opts.JournalSize, DefaultJournalSize)
	if opts.OpenFile == nil {
		opts.OpenFile = openFile
	}
	l := &Log{opts: opts}
	if err := l.open(); err != nil {
		return nil, errors.Join(err, l.closeFiles())
	}
	return l, nil
}

func (l *Log) open() error {
	if err := l.openJournals(); err != nil {
		return err
	}
	if l.opts.Buffer != "" {
		if err := l.openBuffer(); err != nil {
			return err
		}
	}
	if a := l.active(); !a.empty() {
		l.first, l.last = l.journals[0].first, a.last()
		// The log may have entries that the last process did not sync. Raft acknowledges these
		// without storing them again.
		if err := l.sync(); err != nil {
			return err
		}
		committed, err := a.get(l.last, new(raft.Log))
		l.committed.Store(committed)
		return err
	}
	return nil
}

// openJournals opens the existing journals, or creates the first one.
func (l *Log) openJournals() error {
	paths, err := filepath.Glob(filepath.Join(l.opts.Dir, journalPrefix+"*"))
	if err != nil {
		return err
	}
	var empty []*journal
	for _, path := range paths {
		j, err := l.openJournal(path, 0) // without allocating space to one that has none yet
		if err != nil {
			return err
		}
		l.generation = max(l.generation, j.generation)
		if j.empty() {
			empty = append(empty, j)
		} else {
			l.journals = append(l.journals, j)
		}
	}
	if l.generation == 0 {
		// The generation is random, because the space on disk may have belonged to another log.
		l.generation = rand.Uint64() >> 1
	}
	slices.SortFunc(l.journals, func(a, b *journal) int { return int(int64(a.generation - b.generation)) })
	for i, j := range l.journals[min(1, len(l.journals)):] {
		if before := l.journals[i]; j.first <= before.last() {
			return fmt.Errorf("the raft journals %s and %s both have entry %d: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", before.path, j.path, j.first)
		}
	}
	for _, j := range empty {
		if l.wantsSpare(j) && j.generation > 0 {
			l.spares = append(l.spares, j)
		} else if err := l.remove(j); err != nil {
			return err
		}
	}
	if len(l.journals) == 0 {
		return l.rotate(0)
	}
	return nil
}

// openJournal opens a journal, and creates it if it does not exist.
func (l *Log) openJournal(path string, size int64) (*journal, error) {
	file, err := l.opts.OpenFile(path, size)
	if err != nil {
		return nil, fmt.Errorf("open the raft journal: %w", err)
	}
	j, err := openJournal(path, file, size)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return j, nil
}

// active returns the journal that entries are appended to.
func (l *Log) active() *journal { return l.journals[len(l.journals)-1] }

// reset empties a journal and assigns it a new generation.
func (l *Log) reset(j *journal) error {
	l.generation++
	if err := j.reset(l.generation); err != nil {
		return l.fail(err)
	}
	return nil
}

// rotate makes the spare journal the active one. The new journal has space for size bytes.
func (l *Log) rotate(size int64) error {
	if err := l.ensureSpare(size); err != nil {
		return err
	}
	next := l.spares[0]
	if len(l.journals) == 0 {
		l.journals, l.spares = append(l.journals, next), l.spares[1:]
		return nil
	}
	old := l.active()
	if err := old.sync(); err != nil {
		return l.fail(err)
	}
	if next.generation < old.generation {
		if err := l.reset(next); err != nil {
			return err
		}
	}
	l.spares = l.spares[1:]
	next.buf, old.buf, old.bases = old.buf, nil, nil // only the active journal needs these
	if !old.empty() {
		l.journals = append(l.journals, next)
		return nil
	}
	l.journals[len(l.journals)-1] = next
	return l.recycle(old)
}

// remove removes a journal's file. It is harmless if a power cut restores the file.
func (l *Log) remove(j *journal) error {
	if err := errors.Join(j.file.Close(), os.Remove(j.path)); err != nil {
		return fmt.Errorf("remove a raft journal: %w", err)
	}
	return nil
}

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return os.ErrClosed
	}
	if index >= l.first {
		for _, j := range slices.Backward(l.journals) {
			if j.has(index) {
				_, err := j.get(index, log)
				return err
			}
		}
	}
	return raft.ErrLogNotFound
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. When it returns, the entries survive a crash of the process,
// and also a power cut unless all of them are volatile. If the error is syscall.ENOSPC, nothing was
// changed.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.store(logs); err != nil {
		return fmt.Errorf("append to the raft log: %w", err)
	}
	if l.first == 0 {
		l.first = logs[0].Index
	}
	l.last = logs[len(logs)-1].Index
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			l.SetConfiguration(raft.DecodeConfiguration(log.Data))
		}
	}
	return nil
}

// StageCommitIndex records that the entries up to index are committed. The commit index is written
// together with the next entries, so it never exists without the entries that it covers.
func (l *Log) StageCommitIndex(index uint64) { l.committed.Store(index) }

// GetCommitIndex returns the index of the last entry that is known to be committed, 0 if none is.
// After a start, it is read from the last entry.
func (l *Log) GetCommitIndex() uint64 { return l.committed.Load() }

// IsMonotonic implements raft.MonotonicLogStore. It makes raft delete all entries when it receives
// a snapshot from the leader. Otherwise, earlier entries could reappear at the next start.
func (l *Log) IsMonotonic() bool { return true }

func (l *Log) usable() error {
	if l.closed {
		return os.ErrClosed
	}
	return l.broken
}

func (l *Log) store(logs []*raft.Log) error {
	if logs[0].Index <= l.last {
		return fmt.Errorf("entry %d already exists, the last one is %d", logs[0].Index, l.last)
	}
	durable := l.mustSync(logs)
	if a := l.active(); a.retired || !a.empty() && logs[0].Index != a.last()+1 {
		// After a snapshot from the leader, the log has a gap.
		if err := l.rotate(0); err != nil {
			return err
		}
	}
	committed := min(l.committed.Load(), logs[0].Index-1)
	err := l.append(logs, committed, durable)
	if full, ok := errors.AsType[*fullError](err); ok {
		if err := l.rotate(full.size); err != nil {
			return err
		}
		err = l.append(logs, committed, durable)
	}
	if err != nil {
		return l.fail(err)
	}
	if a := l.active(); durable || a.end-a.synced > MaxUnsynced {
		if err := l.sync(); err != nil {
			return err
		}
	}
	return nil
}

// append appends to the active journal.
func (l *Log) append(logs []*raft.Log, committed uint64, durable bool) error {
	a, stored, b := l.active(), slices.Clone(logs), l.buffer
	for i, log := range logs {
		keys, renews := l.renewal(log)
		if renews {
			stored[i] = a.shorten(log, keys)
		}
		// At a start, a journal without a record in its file counts as a spare one.
		if !renews || durable || a.empty() {
			b = nil
		}
	}
	if b != nil && a.buffered() == 0 {
		l.drainLater()
	}
	return a.append(stored, committed, b)
}

func (l *Log) renewal(log *raft.Log) (keys uint32, is bool) {
	if log.Type != raft.LogCommand || l.opts.Renewal == nil {
		return 0, false
	}
	return l.opts.Renewal(log.Data)
}

// mustSync reports whether logs must survive a power cut.
func (l *Log) mustSync(logs []*raft.Log) bool {
	// Other servers rely on what this one has acknowledged. While their number is unknown, there
	// may be some.
	return l.serverCount.Load() != 1 || slices.ContainsFunc(logs, func(log *raft.Log) bool {
		return log.Type != raft.LogCommand || l.opts.Volatile == nil || !l.opts.Volatile(log.Data)
	})
}

// SetConfiguration counts the servers of the cluster. With more than one, volatile entries are
// synced like all others, even if only one server votes: another server may have applied what the
// voter loses.
func (l *Log) SetConfiguration(configuration raft.Configuration) {
	l.serverCount.Store(int32(len(configuration.Servers)))
}

// ServerCount returns the number of servers in the latest configuration.
func (l *Log) ServerCount() int { return int(l.serverCount.Load()) }

// Sync makes all entries durable.
func (l *Log) Sync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.sync()
}

func (l *Log) sync() error {
	start := time.Now()
	if err := l.active().sync(); err != nil {
		return l.fail(err)
	}
	if l.opts.Synced != nil {
		l.opts.Synced(time.Since(start))
	}
	return nil
}

// fail marks the journals as broken: after a failed fsync, the kernel may report success for pages
// that it has dropped. That includes ENOSPC, which thin volumes and copy-on-write file systems
// return for allocated space. The error does not wrap err, because an error that wraps ENOSPC means
// that nothing was changed.
func (l *Log) fail(err error) error {
	l.broken = fmt.Errorf("writing to the raft journal has failed, and is disabled until a restart: %s", err.Error())
	return l.broken
}

// DeleteRange implements raft.LogStore. The bounds are inclusive, and one of them is a bound of the
// log.
func (l *Log) DeleteRange(minIndex, maxIndex uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if maxIndex >= l.last {
		return l.deleteSuffix(minIndex)
	}
	if minIndex <= l.first {
		l.first = max(l.first, maxIndex+1)
	}
	// A journal is recycled when none of its entries are needed. Until then, deleted entries
	// reappear at the next start.
	for l.journals[0].last() < l.first {
		old := l.journals[0]
		l.journals = l.journals[1:]
		if err := l.recycle(old); err != nil {
			return err
		}
	}
	return nil
}

// deleteSuffix deletes the entries from index on, last ones first, so that a crash does not leave a
// gap.
func (l *Log) deleteSuffix(index uint64) error {
	if index <= l.first {
		index = 0 // entries before the first are not needed either
	}
	for a := l.active(); !a.empty() && a.first >= index; a = l.active() {
		if err := l.reset(a); err != nil {
			return err
		}
		if len(l.journals) == 1 {
			break
		}
		l.journals = l.journals[:len(l.journals)-1]
		if l.wantsSpare(a) {
			l.spares = append(l.spares, a)
		} else if err := l.remove(a); err != nil {
			return err
		}
	}
	if err := l.active().truncate(index); err != nil {
		return l.fail(err)
	}
	if l.last = l.active().last(); l.last == 0 {
		l.first = 0
	}
	if a := l.active(); a.empty() && a.retired {
		return l.rotate(0)
	}
	return nil
}

// Size returns the size of the entries in bytes.
func (l *Log) Size() (n int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, j := range l.journals {
		n += j.end
	}
	return n
}

// Close syncs all entries and closes the files.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	var err error
	if l.broken == nil {
		err = l.active().sync()
	}
	if l.closed = true; l.drainTimer != nil {
		l.drainTimer.Stop()
	}
	return errors.Join(err, l.closeFiles())
}

func (l *Log) closeFiles() error {
	var errs []error
	for _, j := range slices.Concat(l.journals, l.spares) {
		errs = append(errs, j.file.Close())
	}
	if l.buffer != nil {
		errs = append(errs, l.buffer.file.Close())
	}
	return errors.Join(errs...)
}
