package cluster

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store/fsm"
	"skiff/store/mvcc"
	"skiff/store/raftlog"
	"skiff/store/rpc"
)

// Config configures a Store. Only Dir is required.
type Config struct {
	// Dir is the data directory. It is created if it does not exist.
	Dir string
	// NodeID names the server in a new data directory. An existing directory keeps its name, even
	// if the host name has changed.
	NodeID string
	Logger *slog.Logger
	// Buffer is the path of a file on a tmpfs, in which a single server collects the renewals of leases before it
	// writes them to the disk; "" for none. Tools that open the Files of a killed server do not see these.
	Buffer string

	// Network connects the servers. Without one, the store stays a single server.
	Network rpc.Network
	// Cluster is the identity of the cluster that a new data directory joins (see Store.Cluster),
	// or "" to create one. A joining store is empty until the cluster adds it, either at the
	// store's request, if there are Seeds, or by Store.Add.
	Cluster string
	// Seeds are the addresses of servers of that cluster, host:port.
	Seeds []string
	// Changed, if not nil, is called when the result of Reachable or IsServer may have changed. It must not block.
	Changed func()
	// Witness is set for a server that votes but does not use the state. It transfers leadership
	// whenever it is elected.
	Witness bool

	// The following fields are for tests that need small journals, early flushes and early
	// snapshots. Zero means the default.

	// BootID identifies this boot of the kernel, by default the kernel's own identifier.
	BootID string
	// SnapshotEntries limits the log since the last snapshot, in addition to snapshotBytes. Both
	// limits grow with the state, so that writing snapshots does not dominate.
	SnapshotEntries int
	// TrailingLogs is how many entries are kept behind a snapshot for followers.
	TrailingLogs int
	// FlushEntries and FlushBytes are passed to fsm.Config.
	FlushEntries int
	FlushBytes   int
	// JournalSize and OpenJournal are passed to raftlog.Options.
	JournalSize int64
	OpenJournal func(path string, size int64) (raftlog.File, error)
}

const (
	defaultSnapshotEntries = 32768
	defaultTrailingLogs    = 512
	snapshotBytes          = 16 << 20
	// maxTxnBytes limits the keys and values of one transaction.
	maxTxnBytes = 3 << 20
	// compactInterval is the interval of upstream's API server with etcd. A resource version lives
	// for five to ten minutes.
	compactInterval = 5 * time.Minute
	// leaderWait is how long requests wait for an election after the leader was lost. Later
	// requests fail immediately.
	leaderWait = 5 * time.Second
	// loneElectionWait is how long a single server may take to elect itself. Only a very slow disk or
	// processor delays that.
	loneElectionWait = 2 * time.Minute
	// maxVoters is the maximum number of voters. All other servers are on standby.
	maxVoters = 5
	// replaceAfter is how long a voter must be unreachable before a standby server replaces it.
	replaceAfter = 10 * time.Minute
)

// These are raft's timeouts. The loss of a leader is detected after a heartbeat timeout, see
// Store.detectLeaderLoss. Heartbeats do not wait for the log, so a flash card that stalls for a
// second does not cause an election. A single server does not wait for any of these timeouts, see
// Store.checkLeaderNow.
const (
	heartbeatTimeout = 500 * time.Millisecond
	electionTimeout  = 600 * time.Millisecond
	// commitTimeout is when raft sends the commit index to followers if no entry has carried it.
	// The commitBroadcaster is faster.
	commitTimeout = time.Second
	// raftTimeout limits a request between servers, except for snapshots.
	raftTimeout = 3 * time.Second
	// maxAppendEntries limits a group commit.
	maxAppendEntries = 512
	// snapshotInterval is how often raft itself checks whether a snapshot is due. It never should,
	// because the store requests snapshots.
	snapshotInterval = 365 * 24 * time.Hour
)

func (c Config) withDefaults() (Config, error) {
	if c.Dir == "" {
		return c, errors.New("open the store: no data directory given")
	}
	c.NodeID = cmp.Or(c.NodeID, "server")
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.BootID = cmp.Or(c.BootID, fsm.BootID())
	if c.Witness {
		c.FlushBytes = cmp.Or(c.FlushBytes, 512<<10)
	}
	c.SnapshotEntries = cmp.Or(c.SnapshotEntries, defaultSnapshotEntries)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, defaultTrailingLogs)
	return c, nil
}

// history returns the limits for the events kept for watches. A witness has no watches.
func (c Config) history() mvcc.Limits {
	if c.Witness {
		return mvcc.Limits{Events: 16, Bytes: 64 << 10}
	}
	return mvcc.Limits{}
}

func (s *Store) raftConfig(id string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(id)
	c.LeaderLeaseTimeout = heartbeatTimeout
	c.HeartbeatTimeout = heartbeatTimeout
	c.ElectionTimeout = electionTimeout
	c.CommitTimeout = commitTimeout
	c.BatchApplyCh = true
	c.MaxAppendEntries = maxAppendEntries
	c.TrailingLogs = uint64(s.cfg.TrailingLogs)
	c.SnapshotInterval = snapshotInterval
	c.SnapshotThreshold = 1
	c.NoLegacyTelemetry = true
	// A server that was removed logs that, and continues to serve its state.
	c.ShutdownOnRemove = false
	c.Logger = newLogger(s.log)
	return c
}
