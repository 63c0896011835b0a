package etcd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/mvcc"
)

// Config configures Open.
type Config struct {
	Options
	// Prefix begins all keys in etcd; "" means "/skiff/".
	Prefix string
	// Dir has the file that says which cluster this server belongs to.
	Dir string
	// Cluster is the identity of the cluster that a new server joins; "" creates one.
	Cluster string
	// Seed is the path of a file that, if it exists, has the state that a new cluster begins with, in
	// the format of Backup. It is removed when etcd has the state.
	Seed string
	// Name is the server's name. Address returns where clients reach it, host:port.
	Name    string
	Address func() string
	// Changed, if not nil, is called when servers have come, gone or moved.
	Changed func()
	Logger  *slog.Logger
}

// Store implements store.Store.
type Store struct {
	cfg  Config
	keys keys
	id   identity
	// session identifies this Store among all that ever ran.
	session string

	conn   *grpc.ClientConn
	kv     pb.KVClient
	leases pb.LeaseClient
	state  *mvcc.State

	// ctx ends when the store is closed.
	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	closeOnce sync.Once

	proposals chan *proposal
	readers   chan chan error
	renewNow  chan struct{}
	// lease and announced, the etcd revision of the last announcement, belong to keepAlive; batches to write.
	lease, announced, batches int64

	// mu is held while the replica changes, so that state and replica agree.
	mu sync.Mutex
	replica
	// loads counts how often the replica was loaded.
	loads int
	// stopWatch ends the current watch with a cause.
	stopWatch context.CancelCauseFunc
	// down is why etcd cannot be used, nil if it can.
	down error
	// changed is closed and replaced when replica or down change.
	changed chan struct{}
}

var _ store.Store = (*Store)(nil)

// Open makes this server one of the cluster in etcd, and returns when it has the state. It waits for
// etcd until ctx ends.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	conn, err := cfg.dial()
	if err != nil {
		return nil, err
	}
	s := &Store{
		cfg: cfg, keys: keys(cmp.Or(cfg.Prefix, "/skiff/")), session: rand.Text(),
		conn: conn, kv: pb.NewKVClient(conn), leases: pb.NewLeaseClient(conn), state: mvcc.NewState(mvcc.NewTable(), 0, mvcc.Limits{}),
		proposals: make(chan *proposal), readers: make(chan chan error), renewNow: make(chan struct{}, 1),
		stopWatch: func(error) {}, changed: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.start(ctx); err != nil {
		s.Close()
		return nil, fmt.Errorf("datastore-endpoint: %w", err)
	}
	for _, loop := range []func(){s.follow, s.write, s.confirmReads, s.keepAlive, s.tendServers, s.compactRegularly} {
		s.wg.Go(loop)
	}
	return s, nil
}

// Close ends this server's session, so that another one leads at once. Requests in flight fail.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		s.cancel()
		s.wg.Wait()
		s.state.Close()
		if s.lease != 0 {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_, _ = s.leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: s.lease}) // otherwise it expires
		}
		s.conn.Close()
	})
	return nil
}

// Cluster returns the cluster's identity, a random string that all of its stores share.
func (s *Store) Cluster() string { return s.id.Cluster }

// AfterPowerCut returns the zero time, because etcd syncs all changes.
func (s *Store) AfterPowerCut() time.Time { return time.Time{} }

// Backup writes the state in the format of Config.Seed and cluster.Seed, and returns its revision.
// Without etcd, that is the state that this server has last seen.
func (s *Store) Backup(ctx context.Context, w io.Writer) (int64, error) {
	if err := s.readBarrier(ctx); err != nil && !errors.Is(err, store.ErrUnavailable) {
		return 0, err
	}
	return fsm.WriteState(w, s.state, s.id.Cluster)
}

// signal wakes the callers of await. s.mu must be held.
func (s *Store) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// await waits until done, which is called with s.mu held, returns true.
func (s *Store) await(ctx context.Context, done func() bool) error {
	for {
		s.mu.Lock()
		ok, changed := done(), s.changed
		s.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return store.ErrClosed
		}
	}
}

// usable returns an error if requests would only wait in vain.
func (s *Store) usable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.down
}

// unavailableError is a store.ErrUnavailable whose text does not speak of the embedded store's leader.
type unavailableError struct{ cause error }

func (e unavailableError) Error() string   { return "etcd is unavailable: " + e.cause.Error() }
func (e unavailableError) Unwrap() []error { return []error{store.ErrUnavailable, e.cause} }
