package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/order"
	"skiff/internal/release"
	"skiff/internal/upgrade"
)

// member is a server or a selected agent during one step.
type member struct {
	Peer
	answer
	// phase is Complete if it is upgraded, else that of a NodeStatus. why explains Blocked and Failed.
	phase Phase
	why   string
}

// answer is what a member has said about itself. An agent's answer may be hostile.
type answer struct {
	state upgrade.State
	// err is set if it has not answered.
	err     error
	expires time.Time
}

func (m *member) String() string {
	if m.Server {
		return "server " + m.Name
	}
	return "agent " + m.Name
}

// maxBehind is how many log entries a server may lack and still count as caught up. Under load, it always
// lacks some.
const maxBehind = 256

// inStep reports whether a server's store can take part in a majority at once.
func (m *member) inStep() bool { return m.Reachable && m.Behind <= maxBehind }

// ready reports whether the member works.
func (m *member) ready() bool { return m.err == nil && m.state.Ready && (!m.Server || m.inStep()) }

var (
	errNodeNotReady = errors.New("its node is not Ready")
	errUnreachable  = errors.New("the other servers cannot reach it")
)

// parallelQuestions is how many members are asked at once.
const parallelQuestions = 16

// findMembers asks the members how they are. They are in the order of their upgrades: servers first, and the
// leader as the last of them, so that leadership changes only once.
func (s *step) findMembers(ctx context.Context, agents labels.Selector) error {
	nodes, err := s.nodes.List(agents)
	if err != nil {
		return err
	}
	for _, p := range s.Cluster.Servers(ctx) {
		s.members = append(s.members, &member{Peer: p})
		if !p.Reachable {
			s.members[len(s.members)-1].err = errUnreachable
		}
	}
	servers := s.members
	for _, n := range nodes {
		if !slices.ContainsFunc(servers, func(m *member) bool { return m.Name == n.Name }) {
			s.members = append(s.members, &member{Name: n.Name})
			if !nodeutil.IsReady(n) {
				s.members[len(s.members)-1].err = errNodeNotReady
			}
		}
	}
	slices.SortFunc(s.members, func(a, b *member) int {
		return cmp.Or(order.TrueFirst(a.Server, b.Server), order.TrueFirst(b.Self, a.Self), cmp.Compare(a.Name, b.Name))
	})
	var group errgroup.Group
	group.SetLimit(parallelQuestions)
	for _, m := range s.members {
		if m.err == nil && !s.recall(m) {
			group.Go(func() error { s.ask(ctx, m); return ctx.Err() })
		}
	}
	err = group.Wait()
	for _, m := range s.members {
		m.phase, m.why = s.judge(m)
	}
	return err
}

// recall uses an agent's last answer if that will do. While a member restarts, no other may cause a delay.
func (s *step) recall(m *member) bool {
	last, ok := s.answers.Load(m.Name)
	if !ok || m.Server || m.Name == s.status.Current {
		return false
	}
	m.answer = last.(answer)
	return s.status.Current != "" || s.now.Before(m.expires)
}

func (s *step) ask(ctx context.Context, m *member) {
	state, err := s.call(ctx, m.Peer, upgrade.Request{Verb: upgrade.Get})
	s.remember(m, state, err)
}

func (s *step) remember(m *member, state upgrade.State, err error) {
	valid := retryInterval
	switch {
	case err != nil || !state.Ready:
		// An agent without a tunnel costs nothing to ask, unlike one that hangs.
		valid = min(time.Second+10*s.clock.Since(s.now), 10*retryInterval)
	case !state.Busy() && release.Compare(state.Version, s.spec.Version) == 0:
		valid = time.Hour
	}
	m.answer = answer{state, err, s.clock.Now().Add(valid)}
	if !m.Server {
		s.answers.Store(m.Name, m.answer)
	}
}

// judge returns the phase of a member, and the reason for Blocked and Failed.
func (s *step) judge(m *member) (Phase, string) {
	if m.err != nil {
		return s.judgeSilent(m)
	}
	state := m.state
	switch {
	case state.Busy():
		return Upgrading, ""
	case release.Compare(state.Version, s.spec.Version) == 0:
		return Complete, ""
	case state.Phase == upgrade.Failed && state.Attempt == s.id:
		return Failed, fmt.Sprintf("it stays at %s, because %s", state.Version, state.Failure)
	}
	if err := cmp.Or(release.CheckStep(state.Version, s.spec.Version), s.archiveOf(m).Validate()); err != nil {
		return Blocked, err.Error()
	}
	switch {
	case state.Obstacle != "":
		return Blocked, state.Obstacle
	case !m.ready():
		return Blocked, "it is not Ready"
	case s.setback(memberKey(m)) != "":
		return Blocked, s.setback(memberKey(m))
	case !s.isPrepared(m) && s.setback(archiveKey(state.Arch)) != "":
		return Blocked, s.setback(archiveKey(state.Arch))
	}
	return Pending, ""
}

// judgeSilent judges a member that does not answer. That changes nothing about what is known of it.
func (s *step) judgeSilent(m *member) (Phase, string) {
	if m.Name == s.status.Current {
		return Upgrading, ""
	}
	if s.status.Phase == Complete {
		return Complete, ""
	}
	for _, n := range s.status.Nodes {
		if n.Name == m.Name && n.Phase == Failed {
			return Failed, n.Message
		}
	}
	return Blocked, "it is not responding: " + m.err.Error()
}

func (s *step) isPrepared(m *member) bool {
	return m.state.Phase == upgrade.Prepared && m.state.Target == s.spec.Version
}

// filter returns the members for which keep is true.
func filter(members []*member, keep func(*member) bool) (kept []*member) {
	for _, m := range members {
		if keep(m) {
			kept = append(kept, m)
		}
	}
	return kept
}

func inPhase(members []*member, phase Phase) []*member {
	return filter(members, func(m *member) bool { return m.phase == phase })
}

func isServer(m *member) bool { return m.Server }

// needed returns why the cluster cannot do without a member now, "" if it can. With one or two servers, a
// restart interrupts the cluster in any case; it must only be complete before.
func (s *step) needed(m *member) string {
	if !m.Server {
		return ""
	}
	others := filter(s.members, func(o *member) bool { return o.Server && o != m })
	down := filter(others, func(o *member) bool { return !o.ready() || o.state.Busy() })
	if len(down) == 0 && len(others) < 2 {
		return ""
	}
	voters, voting, serving := 1, 0, 0
	for _, o := range others {
		works := !slices.Contains(down, o)
		voters += count(o.Voter)
		voting += count(o.Voter && works)
		serving += count(!o.Witness && works)
	}
	onlyAPI := !slices.ContainsFunc(others, func(o *member) bool { return !o.Witness })
	switch {
	case len(others) >= 2 && (!m.Voter || voting > voters/2) && (serving > 0 || onlyAPI):
		return ""
	case len(down) == 0:
		return "too few of the other servers are voters yet; see `skiff node list`"
	}
	return fmt.Sprintf("the cluster would lose quorum without it, because %s is not Ready; start that, or remove it with `skiff node remove %s`", down[0], down[0].Name)
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
