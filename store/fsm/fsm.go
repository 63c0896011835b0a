package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"skiff/internal/host/memory"
	"skiff/store/mvcc"
)

// Config configures an FSM. Zero numbers mean defaults.
type Config struct {
	// Dir is the directory of the state file. It must exist.
	Dir string
	// Cluster is the identifier of the cluster that the log belongs to.
	Cluster string
	// Boot is the kernel's boot identifier, see BootID.
	Boot string
	// Fresh is set if the log is empty, so that nothing can have been lost.
	Fresh  bool
	Logger *slog.Logger
	// FlushEntries and FlushBytes limit the log entries and the bytes of changes that the state
	// file may lack, which have to be applied again after a start.
	FlushEntries int
	FlushBytes   int
	// History limits the events kept for watches.
	History mvcc.Limits
	// BeforeSnapshot makes the log durable.
	BeforeSnapshot func() error
	// Applied is called with the number of entries and bytes after each batch.
	Applied func(entries, bytes int)
	// ServersChanged, if not nil, is called for each entry that changes the servers. It must not block.
	ServersChanged func()
}

const (
	defaultFlushEntries = 8192
	defaultFlushBytes   = 4 << 20
)

// FSM is the state machine. It implements raft.BatchingFSM. Its State is safe for concurrent reads.
type FSM struct {
	cfg   Config
	state *mvcc.State

	// Only the applier uses these.
	backend *backend
	entries int // applied since the last flush began
	// logBytes is the number of bytes applied since the last snapshot.
	logBytes uint64
	// servers is raft's latest configuration, if it is known.
	servers      []byte
	serversIndex uint64

	applied  atomic.Uint64
	changes  atomic.Uint64
	sizes    sizes
	mark     mark
	markPath string
	// powerCut is a copy of mark.PowerCut for other goroutines.
	powerCut atomic.Int64

	flusher flusher
	// burstIsOver asks for a flush, which frees the changes of a burst.
	burst       memory.Burst
	burstIsOver atomic.Bool
	// closing counts the state files that were replaced by a snapshot and are still being read.
	closing sync.WaitGroup
}

// Result is the result of one transaction.
type Result struct {
	Revisions []int64
	// Err is a *store.ConflictError, or describes an invalid operation.
	Err error
}

// Open opens the state in cfg.Dir. If the state does not exist or cannot be trusted, Open creates
// an empty one, which raft then restores.
func Open(cfg Config) (*FSM, error) {
	cfg.FlushEntries = cmp.Or(cfg.FlushEntries, defaultFlushEntries)
	cfg.FlushBytes = cmp.Or(cfg.FlushBytes, max(1<<20, memory.Scale(defaultFlushBytes))) // each flush wears the disk
	f := &FSM{cfg: cfg, markPath: filepath.Join(cfg.Dir, markFile)}
	trusted, err := f.openMark()
	if err != nil {
		return nil, err
	}
	pos, err := f.openState(trusted)
	if err != nil {
		return nil, err
	}
	f.setPosition(pos)
	f.state = mvcc.NewState(f.backend, pos.revision, cfg.History)
	f.burst.Size, f.burst.Over = defaultFlushEntries/8, func() { f.burstIsOver.Store(true) }
	f.flusher.start(f.backend, cfg.Logger)
	return f, nil
}

// State returns the state.
func (f *FSM) State() *mvcc.State { return f.state }

// Applied returns the index of the last entry applied.
func (f *FSM) Applied() uint64 { return f.applied.Load() }

// Changes returns the number of changed keys since the start.
func (f *FSM) Changes() uint64 { return f.changes.Load() }

// Size returns the size of the state file in bytes.
func (f *FSM) Size() int64 { return fileSize(f.statePath()) }

// Apply implements raft.FSM.
func (f *FSM) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch implements raft.BatchingFSM. The responses are []Result for transactions, and nil
// otherwise.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	bytes := 0
	for i, log := range logs {
		if log.Index <= f.applied.Load() {
			continue // the state file has it already
		}
		switch log.Type {
		case raft.LogCommand:
			out[i] = f.command(log)
		case raft.LogConfiguration:
			f.servers, f.serversIndex = log.Data, log.Index
			if f.cfg.ServersChanged != nil {
				f.cfg.ServersChanged()
			}
		}
		bytes += len(log.Data)
		f.applied.Store(log.Index)
		f.entries++
	}
	f.logBytes += uint64(bytes)
	f.state.EndBatch()
	f.burst.Add(len(logs))
	f.maybeFlush()
	if f.cfg.Applied != nil {
		f.cfg.Applied(len(logs), bytes)
	}
	return out
}

func (f *FSM) command(log *raft.Log) any {
	results, err := apply(f.state, log.Data)
	if err != nil {
		// If it continued, this state would diverge from the other servers' states.
		panic(fmt.Sprintf("apply entry %d of the raft log: %v", log.Index, err))
	}
	if results == nil {
		return nil
	}
	for i := range results {
		f.changes.Add(uint64(len(results[i].Revisions)))
	}
	return results
}

func (f *FSM) position() position {
	return position{
		applied: f.applied.Load(), revision: f.state.Revision(), logBytes: f.logBytes,
		servers: f.servers, serversIndex: f.serversIndex,
	}
}

// setPosition sets the FSM's position to pos, the position of the state file.
func (f *FSM) setPosition(pos position) {
	f.applied.Store(pos.applied)
	f.entries = 0
	f.logBytes = pos.logBytes
	f.servers, f.serversIndex = pos.servers, pos.serversIndex
}

// LogBytes returns the bytes of log since the last snapshot. It must not be called after raft was
// started.
func (f *FSM) LogBytes() uint64 { return f.logBytes }

// Servers returns raft's latest configuration in the state, and its index; false if it is unknown.
// It must not be called after raft was started.
func (f *FSM) Servers() (raft.Configuration, uint64, bool) {
	if len(f.servers) == 0 {
		return raft.Configuration{}, 0, false
	}
	return raft.DecodeConfiguration(f.servers), f.serversIndex, true
}

// maybeFlush starts a flush when there are enough changes. During a flush, more changes may
// accumulate, up to a limit.
func (f *FSM) maybeFlush() {
	_, bytes := f.backend.pending()
	f.sizes.active.Store(int64(bytes))
	if f.entries < f.cfg.FlushEntries && bytes < f.cfg.FlushBytes && !f.burstIsOver.Swap(false) {
		return
	}
	if bytes > 4*f.cfg.FlushBytes {
		f.flusher.wait()
	}
	f.beginFlush()
}

func (f *FSM) beginFlush() {
	if f.flusher.begin(f.position()) {
		f.entries = 0
		f.sizes.frozen.Store(f.sizes.active.Swap(0))
	}
}

// CheckWritable returns an error if the last flush failed, and makes the flusher try again.
func (f *FSM) CheckWritable() error { return f.flusher.check() }

// Close writes what the state file lacks, and marks the file as trusted for the next start, even
// after a power cut. The log must have been synced before.
func (f *FSM) Close() error {
	f.state.Close()
	f.closing.Wait()
	f.flusher.stop()
	f.flusher.replaced.Wait()
	if err := f.finish(); err != nil {
		return errors.Join(err, f.backend.close())
	}
	if err := f.backend.close(); err != nil {
		return fmt.Errorf("close the state file: %w", err)
	}
	f.mark.Clean = true
	return f.writeMark()
}

// finish writes and syncs everything.
func (f *FSM) finish() error {
	if pos, left := f.flusher.unfinished(); left {
		if err := f.backend.flush(pos); err != nil {
			return err
		}
	}
	f.backend.freeze()
	if err := f.backend.flush(f.position()); err != nil {
		return err
	}
	if err := f.backend.db.Sync(); err != nil {
		return fmt.Errorf("sync the state file: %w", err)
	}
	return nil
}
