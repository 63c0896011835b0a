package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
	"skiff/store"
	"skiff/store/fsm"
)

// advanceBy exceeds the number of volatile changes that a power cut can lose. These are at most
// raftlog.MaxUnsynced bytes of log, and a change takes at least five bytes.
const advanceBy = 100_000

// leader is the server that accepts writes, as far as this server knows. The zero value means that
// there is none.
type leader struct {
	id raft.ServerID
	// local is set if this server leads, and has applied everything that earlier leaders have
	// acknowledged.
	local bool
	// term is raft's term if local is set.
	term uint64
}

// leadership keeps track of the leader.
type leadership struct {
	// notify signals that this server has gained or lost leadership, observed that raft knows a
	// different leader.
	notify   <-chan bool
	observed chan raft.Observation

	mu     sync.Mutex
	leader leader
	// lost is when a leader was last lost.
	lost   time.Time
	closed bool
	// suspended hides the leader while the branch is superseded. Raft goes on, but has nothing to commit.
	suspended bool
	// changed is closed when leader, suspended or closed change.
	changed chan struct{}
}

func (l *leadership) init(notify <-chan bool) {
	l.notify = notify
	l.observed = make(chan raft.Observation, 1)
	l.changed = make(chan struct{})
	l.lost = time.Now()
}

// observeLeader filters raft's observations for changes of the leader.
func observeLeader(o *raft.Observation) bool {
	_, ok := o.Data.(raft.LeaderObservation)
	return ok
}

// set records the leader, and reports whether it has changed.
func (l *leadership) set(who leader) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leader == who {
		return false
	}
	if l.leader != (leader{}) {
		l.lost = time.Now()
	}
	l.leader = who
	l.signal()
	return true
}

// suspend hides the leader, or shows it again.
func (l *leadership) suspend(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.suspended != on {
		l.suspended, l.lost = on, time.Now()
		l.signal()
	}
}

// elected returns the leader, even if it is hidden, and whether it is.
func (l *leadership) elected() (who leader, suspended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader, l.suspended
}

func (l *leadership) signal() {
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leadership) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.signal()
}

// state returns the leader, and a channel that is closed when the leader changes. The error is
// store.ErrClosed after the store was closed.
func (l *leadership) state() (leader, <-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return leader{}, l.changed, store.ErrClosed
	}
	if l.suspended {
		return leader{}, l.changed, nil
	}
	return l.leader, l.changed, nil
}

// remaining returns how much longer requests wait for a leader.
func (l *leadership) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return leaderWait - time.Since(l.lost)
}

// wait returns the leader. It waits for an election, but only for a limited time, because without a
// majority there is none.
func (l *leadership) wait(ctx context.Context) (leader, error) {
	who, changed, err := l.state()
	if err != nil || who != (leader{}) {
		return who, err
	}
	timer := time.NewTimer(l.remaining())
	defer timer.Stop()
	for {
		if _, suspended := l.elected(); suspended {
			return leader{}, store.ErrUnavailable
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return leader{}, ctx.Err()
		case <-timer.C:
			return leader{}, store.ErrUnavailable
		}
		if who, changed, err = l.state(); err != nil || who != (leader{}) {
			return who, err
		}
	}
}

// waitLocal waits until this server leads.
func (l *leadership) waitLocal(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, store.ErrUnavailable)
	defer cancel()
	for {
		who, changed, err := l.state()
		if err != nil || who.local {
			return err
		}
		if _, suspended := l.elected(); suspended {
			return store.ErrUnavailable
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// reconfigure changes the configuration of raft while it runs.
func (s *Store) reconfigure(change func(*raft.ReloadableConfig)) error {
	s.reconfigureMu.Lock()
	defer s.reconfigureMu.Unlock()
	rc := s.raft.ReloadableConfig()
	change(&rc)
	return s.raft.ReloadConfig(rc)
}

// detectLeaderLoss starts an election when the leader has been silent for a heartbeat timeout. It
// runs until ctx ends. The delay is random, because servers that start an election at the same time
// each vote for themselves.
func (s *Store) detectLeaderLoss(ctx context.Context) {
	for {
		who, changed, err := s.leadership.state()
		if err != nil {
			return
		}
		var due <-chan time.Time
		if contact := s.raft.LastContact(); !who.local && who.id != "" && !contact.IsZero() {
			silence := heartbeatTimeout + rand.N(heartbeatTimeout/4)
			if time.Since(contact) >= heartbeatTimeout {
				s.checkLeaderNow()
				due = time.After(silence)
			} else {
				due = time.After(time.Until(contact.Add(silence)))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-due:
		}
	}
}

// watchLeadership handles raft's notifications until ctx ends.
func (s *Store) watchLeadership(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case leads := <-s.leadership.notify:
			s.setHeartbeatInterval(leads)
			if leads && s.cfg.Witness {
				s.transferLeadership(ctx)
			} else if leads {
				s.becomeLeader(ctx)
				continue
			}
		case <-s.leadership.observed:
		}
		s.updateLeader()
	}
}

// transferLeadership transfers leadership from this witness to another server as soon as one has
// caught up. Until then, no server accepts writes.
func (s *Store) transferLeadership(ctx context.Context) {
	for s.raft.State() == raft.Leader {
		err := s.raft.LeadershipTransfer().Error()
		if err == nil {
			return
		}
		s.log.Debug("no server can take over from this witness yet", "err", err)
		if !chans.Sleep(ctx, retryInterval) {
			return
		}
	}
}

// becomeLeader prepares the state for writes and linearizable reads.
func (s *Store) becomeLeader(ctx context.Context) {
	term := s.raft.CurrentTerm()
	index, err := s.barrier()
	if err != nil || s.raft.CurrentTerm() != term {
		return // leadership was lost again, which causes another notification
	}
	s.readable.raise(index)
	if s.fsm.NeedsAdvance() && !s.advanceRevision() {
		return
	}
	if ctx.Err() == nil {
		s.leadership.set(leader{id: s.self(), local: true, term: term})
	}
}

// WaitLeaderChange waits until the leader that this server knows changes.
func (s *Store) WaitLeaderChange(ctx context.Context) error {
	_, changed, err := s.leadership.state()
	if err != nil {
		return err
	}
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Lead waits until this server leads, and returns a context that ends with its leadership, or with
// ctx. From then on, changes with that context are rejected (store.WithFence), even if another
// server could make them.
func (s *Store) Lead(ctx context.Context) (context.Context, error) {
	for {
		who, changed, err := s.leadership.state()
		if err = errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}
		if who.local {
			return s.leaderContext(ctx, who), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// leaderContext returns a context that ends when this server no longer leads as who.
func (s *Store) leaderContext(ctx context.Context, who leader) context.Context {
	leads := func() bool {
		now, _, err := s.leadership.state()
		return err == nil && now == who
	}
	ctx, cancel := context.WithCancelCause(store.WithFence(ctx, leads))
	go func() {
		for {
			now, changed, err := s.leadership.state()
			if err != nil || now != who {
				cancel(store.ErrFenced)
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx
}

// updateLeader records the leader that raft knows. If this server leads, becomeLeader records that
// once the state is ready.
func (s *Store) updateLeader() {
	before, _ := s.leadership.elected()
	_, id := s.raft.LeaderWithID()
	if id == s.self() {
		if before.local && s.raft.State() == raft.Leader {
			return
		}
		id = ""
	}
	if s.leadership.set(leader{id: id}) && s.peers != nil && before.id != "" && !before.local {
		time.AfterFunc(formerLeaderTimeout, func() { s.disconnectFormerLeader(before.id) })
	}
}

// formerLeaderTimeout is how long requests wait for the response of a former leader, which may
// still acknowledge its last writes.
const formerLeaderTimeout = 100 * time.Millisecond

// disconnectFormerLeader fails the requests that still wait for a former leader, because it may be
// partitioned.
func (s *Store) disconnectFormerLeader(id raft.ServerID) {
	if now, _, err := s.leadership.state(); err == nil && now.id != id {
		s.peers.Disconnect(s.addressOf(id))
	}
}

// advanceRevision moves the revision past volatile changes that readers may have seen, and that a
// power cut may have undone. With several servers there are none, because the log syncs all
// entries.
func (s *Store) advanceRevision() bool {
	lost := s.isSingleServer()
	if lost {
		c := fsm.Command{Kind: fsm.KindAdvance, Revision: advanceBy}
		if err := s.raft.Apply(c.Encode(), 0).Error(); err != nil {
			s.log.Error("cannot move the revision past lost changes", "err", err)
			return false
		}
	}
	if err := s.fsm.MarkAdvanced(lost); err != nil {
		// The revision is advanced again at the next start, which is harmless.
		s.log.Error("cannot save that the revision has moved past lost changes", "err", err)
	}
	return true
}

// AfterPowerCut returns when this store began to work again after the last power cut that may have undone volatile
// changes, or the zero time.
func (s *Store) AfterPowerCut() time.Time { return s.fsm.AfterPowerCut() }
