package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"skiff/internal/files/atomicfile"
	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/raftlog"
	"skiff/store/rpc"
	"skiff/store/snapshots"
)

// Store is a server's store. It implements store.Store and prometheus.Collector.
type Store struct {
	cfg         Config
	log         *slog.Logger
	metrics     *metrics
	diskLatency diskLatency
	id          *identity

	lock      *os.File
	raftLog   *raftlog.Log
	stable    *raftlog.Stable
	snapshots *snapshots.Store
	fsm       *fsm.FSM
	raft      *raft.Raft

	// peers and transport are nil without a Config.Network.
	peers     *rpc.Transport
	transport transport

	leadership  leadership
	broadcaster commitBroadcaster
	// broadcasts counts the broadcaster's requests in flight.
	broadcasts      sync.WaitGroup
	queue           proposalQueue
	reads           coalescer[int64]
	health          serverHealth
	lineage         lineage
	snapshotTrigger snapshotTrigger
	// heartbeats has a *coalescer[uint64] for each raft.ServerID that confirmLeadership has asked.
	heartbeats sync.Map
	// readable is the index up to which the state has the log's changes.
	readable watermark
	// appendMu is read-locked to append to the log, so that leadership is transferred when nothing
	// is in flight. After appendsClosed is set, nothing is appended.
	appendMu      sync.RWMutex
	appendsClosed bool
	// reconfigureMu is held while raft's configuration is changed.
	reconfigureMu sync.Mutex
	// purgeMu is held by Purge, and whenever raft keeps fewer entries than usual behind a snapshot.
	purgeMu sync.Mutex
	reserve reserve
	// removed is set once this server is known to have been removed from the cluster.
	removed atomic.Bool

	// stop ends lifetime, whose channel is closing.
	lifetime context.Context
	closing  <-chan struct{}
	stop     context.CancelFunc
	done     sync.WaitGroup
	once     sync.Once
	err      error
}

var _ store.Store = (*Store)(nil)

// Open opens the store in cfg.Dir. A single server is ready to read and write when Open returns.
func Open(cfg Config) (*Store, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Store{cfg: cfg, log: cfg.Logger, metrics: newMetrics(), health: serverHealth{wakeup: make(chan struct{}, 1)}}
	s.reserve.unit, s.reserve.due = cmp.Or(cfg.JournalSize, raftlog.DefaultJournalSize), make(chan struct{}, 1)
	ctx, stop := context.WithCancel(context.Background())
	s.lifetime, s.closing, s.stop = ctx, ctx.Done(), stop
	if err := s.open(); err != nil {
		stop()
		return nil, errors.Join(fmt.Errorf("open the store in %s: %w", cfg.Dir, err), s.release())
	}
	if l := s.lineage.ledger.Load(); l != nil && l.Restored {
		s.placeRestored()
	} else if l != nil {
		s.updateLedger(func(*ledger) {})
	}
	_ = s.replenish(0) // it logs a full disk, on which the store works all the same
	s.run(ctx)
	if s.isSingleServer() && s.isMember(s.self()) { // false if the last other server has removed this one
		s.checkLeaderNow()
		if err := s.leadership.waitLocal(ctx, loneElectionWait); err != nil && s.Superseded() == nil {
			return nil, errors.Join(fmt.Errorf("open the store in %s: %w", cfg.Dir, err), s.Close())
		}
	}
	return s, nil
}

// Cluster returns the cluster's identity, a random string that all of its stores share.
func (s *Store) Cluster() string { return s.id.Cluster }

func (s *Store) path(elem ...string) string {
	return filepath.Join(append([]string{s.cfg.Dir}, elem...)...)
}

func (s *Store) open() (err error) {
	// The directories hold secrets in clear text.
	if err := os.MkdirAll(s.path(), 0o700); err != nil {
		return err
	}
	if s.lock, err = lockDir(s.cfg.Dir); err != nil {
		return err
	}
	seeded, err := s.hasSeed()
	if err == nil && seeded {
		err = s.removeAllButSeed()
	}
	if err != nil {
		return err
	}
	for _, dir := range []string{s.path("raft"), s.path("state")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	snaps, err := snapshots.Open(s.path("raft", "snapshots"))
	if err != nil {
		return err
	}
	s.snapshots = snaps
	s.raftLog, err = raftlog.Open(raftlog.Options{
		Dir:         s.path("raft"),
		JournalSize: s.cfg.JournalSize,
		Spares:      spareJournals,
		OpenFile:    s.cfg.OpenJournal,
		Volatile:    fsm.Volatile,
		Renewal:     fsm.Renewal,
		Buffer:      s.cfg.Buffer,
		Synced:      func(took time.Duration) { s.metrics.synced(took); s.diskLatency.add(took) },
	})
	if err != nil {
		return err
	}
	newest, err := newestSnapshot(snaps)
	if err != nil {
		return err
	}
	if seeded {
		newest, err = s.openSeed(snaps)
	} else {
		err = s.openIdentity(newest)
	}
	if err != nil {
		return err
	}
	l, err := readLedger(s.cfg.Dir)
	if err != nil {
		return err
	}
	if l != nil && l.Own.ID == s.id.Cluster {
		s.lineage.ledger.Store(l)
	}
	if s.stable, err = raftlog.OpenStable(s.path("raft")); err != nil {
		return err
	}
	if err := s.openState(newest); err != nil {
		return err
	}
	return s.openRaft(snaps, newest)
}

// newestSnapshot returns the newest snapshot, or the zero SnapshotMeta if there is none.
func newestSnapshot(snaps raft.SnapshotStore) (raft.SnapshotMeta, error) {
	all, err := snaps.List()
	if err != nil || len(all) == 0 {
		return raft.SnapshotMeta{}, err
	}
	return *all[0], nil
}

// openIdentity reads the identity of the data directory. Unless a new directory joins a cluster,
// openIdentity bootstraps it: the log's first entry makes this server the only voter. The identity
// is written last. A log with only that entry but no identity is started over.
func (s *Store) openIdentity(newest raft.SnapshotMeta) error {
	path := s.path(identityName)
	id, err := readIdentity(path)
	if err != nil {
		return err
	}
	last, err := s.raftLog.LastIndex()
	if err != nil {
		return err
	}
	last = max(last, newest.Index)
	switch {
	case id == nil && last > 1:
		return fmt.Errorf("%s is missing, but there is a raft log: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", path)
	case id != nil && last == 0 && !id.Joining:
		return fmt.Errorf("the raft log in %s is missing: run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", s.path("raft"))
	case id != nil && id.Format < identityFormat:
		id.Format = identityFormat
		s.id = id
		return s.createStable()
	case id != nil:
		s.id = id
		return nil
	}
	s.id = newIdentity(s.cfg.NodeID)
	if s.cfg.Cluster != "" {
		s.id.Cluster, s.id.Joining = s.cfg.Cluster, true
	} else if err := s.bootstrap(last); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	if err := s.createStable(); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(s.cfg.Dir))
}

// createStable creates raft's stable store, and then writes the identity, whose format says that
// the store exists. Until then, an earlier version can continue with its own store, which is then
// converted again.
func (s *Store) createStable() error {
	if err := raftlog.CreateStable(s.path("raft")); err != nil {
		return err
	}
	return s.id.write(s.path(identityName))
}

func (s *Store) bootstrap(last uint64) error {
	if last > 0 {
		if err := s.raftLog.DeleteRange(1, last); err != nil {
			return err
		}
	}
	// A state without a log belongs to another log.
	if err := os.RemoveAll(s.path("state")); err != nil {
		return err
	}
	if err := os.Mkdir(s.path("state"), 0o700); err != nil {
		return err
	}
	return s.raftLog.StoreLog(firstEntry(s.singleServerConfiguration()))
}

// singleServerConfiguration returns the configuration of a cluster of this server alone.
func (s *Store) singleServerConfiguration() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: s.self(), Address: s.address()}}}
}

// address returns the address at which other servers reach this one, or the server's name without a
// Config.Network.
func (s *Store) address() raft.ServerAddress {
	if s.cfg.Network != nil {
		return raft.ServerAddress(s.cfg.Network.Addr().String())
	}
	return raft.ServerAddress(s.id.Node)
}

// self returns this server's name.
func (s *Store) self() raft.ServerID { return raft.ServerID(s.id.Node) }

func (s *Store) openState(newest raft.SnapshotMeta) error {
	last, err := s.raftLog.LastIndex()
	if err != nil {
		return err
	}
	last = max(last, newest.Index)
	boot := s.cfg.BootID
	if boot != "" {
		boot += s.raftLog.BufferID() // to lose the buffer is like a power cut
	}
	s.fsm, err = fsm.Open(fsm.Config{
		Dir:            s.path("state"),
		Cluster:        s.id.Cluster,
		Boot:           boot,
		Fresh:          last <= 1,
		Logger:         s.log,
		FlushEntries:   s.cfg.FlushEntries,
		FlushBytes:     s.cfg.FlushBytes,
		History:        s.cfg.history(),
		BeforeSnapshot: s.raftLog.Sync,
		Applied:        s.applied,
		ServersChanged: s.cfg.Changed,
	})
	if err != nil {
		return err
	}
	if at := s.fsm.Applied(); at > last {
		s.log.Warn("the store's state file is ahead of the raft log; rebuilding it", "state", at, "log", last)
		return s.fsm.Discard()
	} else if at > 0 && at < newest.Index {
		return s.fsm.Discard() // the snapshot replaces it, and a full disk has no room for both
	}
	return nil
}

func (s *Store) openRaft(snaps raft.SnapshotStore, newest raft.SnapshotMeta) error {
	s.snapshotTrigger.init(s.cfg, s.fsm.Applied(), newest.Index, s.fsm.LogBytes())
	if err := s.replayCommitted(snaps, newest); err != nil {
		return fmt.Errorf("apply committed entries: %w", err)
	}
	conf := s.raftConfig(s.id.Node)
	conf.NoSnapshotRestoreOnStart = s.fsm.Applied() >= newest.Index
	notify := make(chan bool, 8)
	conf.NotifyCh = notify
	s.leadership.init(notify)
	s.queue.init()
	s.broadcaster.init()
	r, err := raft.NewRaft(conf, s.fsm, s.raftLog, s.stable, s.withStateSnapshot(snaps, newest), s.connect(conf.Logger))
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	s.raft = r
	r.RegisterObserver(raft.NewObserver(s.leadership.observed, false, observeLeader))
	s.raftLog.SetConfiguration(r.GetConfiguration().Configuration())
	return nil
}

// connect returns the transport for raft, and creates the one for the store's own requests.
func (s *Store) connect(log hclog.Logger) raft.Transport {
	if s.cfg.Network == nil {
		_, transport := raft.NewInmemTransport(s.address())
		return transport
	}
	s.peers = rpc.New(s.cfg.Network, s.id.Cluster, s.handleRequest, s.handleForeign, s.log)
	s.transport = checkIdentities(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		// One connection each for raft's heartbeats, those of reads, and the commit index.
		Stream: s.peers.Raft(), MaxPool: 3, Timeout: raftTimeout, Logger: log, MsgpackUseNewTimeFormat: true,
	}))
	return &retryTransport{transport: s.transport, shouldWait: s.isFollower, outages: map[raft.ServerID]*outage{}}
}

// isSingleServer reports whether the cluster has no other server.
func (s *Store) isSingleServer() bool { return s.raftLog.ServerCount() == 1 }

// run starts the goroutines that Close waits for.
func (s *Store) run(ctx context.Context) {
	s.done.Go(func() { s.watchLeadership(ctx) })
	s.done.Go(func() { s.takeSnapshots(ctx) })
	s.done.Go(func() { s.keepReserve(ctx) })
	s.done.Go(func() { s.compactPeriodically(ctx) })
	if s.peers != nil {
		s.peers.Start()
		s.done.Go(func() { s.maintainMembership(ctx) })
		s.done.Go(func() { s.detectLeaderLoss(ctx) })
		s.done.Go(func() { s.broadcastCommits(ctx) })
	}
	s.startProposers(ctx)
}

// closeTimeout is how long Close waits for other servers to acknowledge entries.
const closeTimeout = 3 * time.Second

// Close closes the store: requests in flight finish or fail, and everything is written and synced.
// Further calls return the same error.
func (s *Store) Close() error {
	s.once.Do(func() {
		if s.peers != nil {
			// Followers with full disks never acknowledge entries. Closing the connections makes
			// this server stop waiting for them.
			defer time.AfterFunc(closeTimeout, s.peers.Abort).Stop()
		}
		s.handOver()
		s.leadership.close()
		s.stop()
		// Raft drops pending requests when it is shut down, so it is shut down after the goroutines
		// that wait for it have ended.
		s.done.Wait()
		s.lineage.close()
		s.appendMu.Lock() // other servers may still forward writes
		s.appendsClosed = true
		s.appendMu.Unlock()
		s.queue.close()
		var errs []error
		if err := s.raft.Shutdown().Error(); err != nil {
			errs = append(errs, fmt.Errorf("shut raft down: %w", err))
		}
		errs = append(errs, s.release())
		s.err = errors.Join(errs...)
	})
	return s.err
}

// release closes what open has opened. The log is closed before the state, because the state's mark
// vouches for both.
func (s *Store) release() error {
	var errs []error
	if s.peers != nil {
		errs = append(errs, s.transport.Close(), s.peers.Close())
		s.broadcasts.Wait()
	}
	if s.raftLog != nil {
		errs = append(errs, s.raftLog.Close())
	}
	if s.stable != nil {
		errs = append(errs, s.stable.Close())
	}
	if s.fsm != nil {
		errs = append(errs, s.fsm.Close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	return errors.Join(errs...)
}
