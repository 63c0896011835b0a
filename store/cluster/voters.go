package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// voters is the information that a leader needs to decide which servers vote.
type voters struct {
	// lastSeen is when each server last answered.
	lastSeen map[raft.ServerID]time.Time
	// appliedBefore is the index that the leader had applied at the previous check. A server that
	// has applied it by now keeps up.
	appliedBefore uint64
	// promotionPending is set while a reachable server should become a voter, but has not caught
	// up.
	promotionPending bool
}

// voteChange promotes or demotes a server.
type voteChange struct {
	id      raft.ServerID
	promote bool
}

// decide returns the next change, the zero voteChange for none. all has the servers that answer.
func (v *voters) decide(servers []raft.Server, self raft.ServerID, all map[raft.ServerID]status, now time.Time, maxVoters int, replaceAfter time.Duration) voteChange {
	seen := map[raft.ServerID]time.Time{}
	count, without, standby, lost := 0, 0, raft.ServerID(""), raft.ServerID("")
	for _, server := range servers {
		st, answers := all[server.ID]
		seen[server.ID] = v.lastSeen[server.ID]
		if _, known := v.lastSeen[server.ID]; answers || !known || server.ID == self {
			seen[server.ID] = now
		}
		switch {
		case server.Suffrage == raft.Voter:
			count++
			if now.Sub(seen[server.ID]) >= replaceAfter {
				lost = server.ID
			}
		case answers:
			without++
			if standby == "" && v.appliedBefore > 0 && st.Applied >= v.appliedBefore {
				standby = server.ID
			}
		}
	}
	v.lastSeen, v.promotionPending = seen, without > 0 && (count < maxVoters || lost != "")
	switch {
	case standby == "":
		return voteChange{}
	case count < maxVoters:
		return voteChange{standby, true}
	case lost != "":
		// The next call promotes its replacement.
		return voteChange{lost, false}
	}
	return voteChange{}
}

// absentAfter is how long a silent server counts as reachable. A restart takes less time.
const absentAfter = 10 * time.Second

// reachable returns the addresses of the servers that have answered recently and serve clients.
func (v *voters) reachable(servers []raft.Server, witnesses map[raft.ServerID]bool, now time.Time) (addresses []string) {
	for _, server := range servers {
		if now.Sub(v.lastSeen[server.ID]) < absentAfter && !witnesses[server.ID] {
			addresses = append(addresses, string(server.Address))
		}
	}
	return addresses
}

// manageVoters promotes or demotes a server if necessary. It returns how long to wait until the
// next call.
func (s *Store) manageVoters(ctx context.Context, v *voters) time.Duration {
	all := s.statuses(ctx)
	s.yieldLeadership(all)
	d := v.decide(s.servers(), s.self(), all, time.Now(), maxVoters, replaceAfter)
	v.appliedBefore = s.fsm.Applied()
	if err := s.recordWitnesses(ctx, all); err != nil {
		s.log.Warn("cannot record which servers are witnesses, retrying", "err", err)
	}
	s.setReachable(v.reachable(s.servers(), s.witnesses(), time.Now()), v.lastSeen)
	var err error
	switch {
	case d.id == "" && v.promotionPending:
		return catchUpInterval
	case d.id == "":
		return healthInterval
	case d.promote:
		s.log.Info("a server has caught up and becomes a voter", "server", d.id)
		err = s.raft.AddVoter(d.id, s.markIfTaken(d.id, raft.ServerAddress(s.addressOf(d.id))), 0, changeTimeout).Error()
	default:
		s.log.Warn("a voter has been unreachable for too long, a standby server replaces it", "server", d.id, "after", replaceAfter)
		err = s.raft.DemoteVoter(d.id, 0, changeTimeout).Error()
	}
	if err != nil {
		s.log.Warn("cannot change the voters, retrying", "server", d.id, "err", err)
		return healthInterval
	}
	return catchUpInterval
}
