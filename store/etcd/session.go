package etcd

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"skiff/internal/chans"
	"skiff/store"
)

const (
	// sessionTTL is how long a server counts as running after its last sign of life, and so how long the
	// cluster has no leader when that one fails.
	sessionTTL    = 8 * time.Second
	renewInterval = 2 * time.Second
)

var errRemoved = errors.New("this server was removed from the cluster: `skiff rejoin server` brings it back")

// keepAlive renews the session. While that fails, requests fail at once and this server does not lead.
func (s *Store) keepAlive() {
	for renewed := time.Now(); ; {
		select {
		case <-time.After(renewInterval):
		case <-s.renewNow:
		case <-s.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(s.ctx, attemptTimeout)
		err := s.renew(ctx)
		cancel()
		if err == nil {
			renewed = time.Now()
		}
		if s.ctx.Err() == nil && (err == nil || errors.Is(err, errRemoved) || time.Since(renewed) > sessionTTL) {
			s.setDown(err)
		}
	}
}

func (s *Store) setDown(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil && s.down != nil:
		s.cfg.Logger.Info("etcd is available again")
		s.down = nil
	case err != nil && s.down == nil:
		s.cfg.Logger.Error("cannot use etcd, nothing can be changed", "err", err)
		if s.down = err; !errors.Is(err, store.ErrUnavailable) {
			s.down = unavailableError{err}
		}
	default:
		return
	}
	s.signal()
}

// renew extends the lease, and repairs what etcd has about this server.
func (s *Store) renew(ctx context.Context) error {
	if err := s.sync(ctx); err != nil { // that also finds a watch that hangs
		return err
	}
	r, err := retry(ctx, func(ctx context.Context) (*pb.LeaseKeepAliveResponse, error) {
		stream, err := s.leases.LeaseKeepAlive(ctx)
		if err != nil {
			return nil, err
		}
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: s.lease}) // Recv returns the reason
		return stream.Recv()
	})
	if err != nil {
		return err
	}
	if r.TTL <= 0 {
		s.lease = 0
	}
	address := s.cfg.Address()
	s.mu.Lock()
	current := s.lease != 0 && s.alive[s.cfg.Name] == s.session && s.servers[s.cfg.Name].address == address
	replaced := s.alive[s.cfg.Name] != "" && s.alive[s.cfg.Name] != s.session && s.position >= s.announced
	s.mu.Unlock()
	switch {
	case current:
		return nil
	case replaced:
		return errors.New("another server is running with this server's name")
	}
	return s.announce(ctx)
}

// announce publishes this server's session and address, unless it was removed.
func (s *Store) announce(ctx context.Context) error {
	if s.lease == 0 {
		r, err := retry(ctx, func(ctx context.Context) (*pb.LeaseGrantResponse, error) {
			return s.leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(sessionTTL / time.Second)})
		})
		if err != nil {
			return err
		}
		s.lease = r.ID
	}
	alive := s.keys.put(aliveKey+s.cfg.Name, []byte(s.session))
	alive.GetRequestPut().Lease = s.lease
	r, err := s.txn(ctx, &pb.TxnRequest{
		Compare: s.keys.modified(serversKey+s.cfg.Name, pb.Compare_GREATER, 0),
		Success: []*pb.RequestOp{s.keys.put(serversKey+s.cfg.Name, []byte(s.cfg.Address())), alive},
	})
	if err != nil {
		return err
	}
	if !r.Succeeded {
		return errRemoved
	}
	s.announced = r.Header.Revision
	return nil
}

// AddressChanged informs the other servers that this one has a new address.
func (s *Store) AddressChanged() {
	chans.Notify(s.renewNow)
}

// hasLeader reports whether the server that the head names still runs.
func (r *replica) hasLeader() bool {
	for _, session := range r.alive {
		if session == r.head.Leader {
			return true
		}
	}
	return false
}

// mayTakeOver reports whether this server's next batch makes it the leader. s.mu must be held.
func (s *Store) mayTakeOver() bool {
	return s.down == nil && s.alive[s.cfg.Name] == s.session && !s.hasLeader()
}

// leads reports whether this server is the leader. s.mu must be held.
func (s *Store) leads() bool { return s.down == nil && s.head.Leader == s.session }

// Lead waits until this server leads, and returns a context that ends with its leadership, or with
// ctx. From then on, changes with that context are rejected (store.WithFence).
func (s *Store) Lead(ctx context.Context) (context.Context, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var term int64
	if err := s.await(ctx, func() bool { term = s.head.Term; return s.leads() }); err != nil {
		return nil, err
	}
	ended := func() bool { return !s.leads() || s.head.Term != term }
	var fenced atomic.Bool
	ctx, cancel := context.WithCancelCause(store.WithFence(ctx, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return !ended() && !fenced.Load()
	}))
	go func() {
		if s.await(ctx, ended) == nil {
			fenced.Store(true) // for good, even if this server goes on to lead in the same term
		}
		cancel(store.ErrFenced)
	}()
	return ctx, nil
}

// CatchUp waits until this server has everything that was acknowledged before the call, and reports
// whether it leads. If no server does, it takes over.
func (s *Store) CatchUp(ctx context.Context) (leads bool, err error) {
	// A write is ordered after the announcement of this server, so the replica then has that too.
	for range 2 {
		if _, err := s.propose(ctx, nil); errors.Is(err, store.ErrUnknownOutcome) && ctx.Err() == nil {
			return false, unavailableError{err}
		} else if err != nil {
			return false, err
		}
		s.mu.Lock()
		settled := s.hasLeader()
		leads = s.leads()
		s.mu.Unlock()
		if settled {
			break
		}
	}
	return leads, nil
}
