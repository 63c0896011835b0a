package upgrade

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"skiff/internal/release"
	"skiff/internal/upgrade"
)

const (
	// watchInterval is the time between two looks at a member that restarts.
	watchInterval = 200 * time.Millisecond
	// retryInterval is the time after which something that has failed is tried again.
	retryInterval = 30 * time.Second
	// idleInterval is the time between two looks at a cluster in which nothing is to be done.
	idleInterval = 10 * time.Minute
	// restartTime is what a member may need, beyond its timeout, to stop twice and to start again.
	restartTime = 5 * time.Minute
)

// step is one reconcile.
type step struct {
	*reconciler
	// object is the Upgrade as it is stored, and status what it is to become.
	object  *Upgrade
	spec    Spec
	status  Status
	members []*member
	// opens is when the maintenance window opens; not after now while it is open.
	now, opens time.Time
}

func newStep(r *reconciler, u *Upgrade) *step {
	s := &step{reconciler: r, object: u, spec: u.Spec, status: u.Status, now: r.clock.Now()}
	was := u.Status
	if was.ObservedGeneration == u.Generation {
		return s
	}
	s.status = Status{ObservedGeneration: u.Generation, Version: u.Spec.Version, Cluster: r.Cluster.ID(), Conditions: was.Conditions}
	if was.Cluster != s.status.Cluster {
		return s
	}
	if was.Current != "" && !s.overdue(was.CurrentSince) {
		s.status.Current, s.status.CurrentSince = was.Current, was.CurrentSince
	}
	// Once a server is upgraded, a new backup would not be one from before the upgrade.
	if was.Version == u.Spec.Version && (was.Upgraded > 0 || was.Current != "") {
		s.status.Backup, s.status.BackupServer = was.Backup, was.BackupServer
	}
	return s
}

func (s *step) timeout() time.Duration { return time.Duration(s.spec.TimeoutSeconds) * time.Second }

func (s *step) minReady() time.Duration {
	return time.Duration(ptr.Deref(s.spec.MinReadySeconds, 0)) * time.Second
}

// overdue reports whether a member that was chosen at a time should be back by now, with either version.
func (s *step) overdue(since *metav1.Time) bool {
	return since == nil || s.now.Sub(since.Time) > s.timeout()+s.minReady()+restartTime
}

// take does the next thing that is to be done, and writes the status.
func (s *step) take(ctx context.Context) error {
	agents, err := labels.Parse(s.spec.AgentSelector)
	if err != nil {
		return s.report(ctx, Failed, "the selector of agents is invalid: %v", err)
	}
	s.opens, err = s.spec.Window.Opens(s.now)
	if err == nil {
		err = release.CheckVersion(s.spec.Version)
	}
	if err != nil {
		return s.report(ctx, Failed, "%v", err)
	}
	if err := s.findMembers(ctx, agents); err != nil {
		return err
	}
	if m := s.current(); m != nil {
		return s.watch(ctx, m)
	}
	if len(inPhase(s.members, Complete)) == len(s.members) {
		return s.complete(ctx)
	}
	if why := s.failure(); why != "" {
		return s.report(ctx, Failed, "%s", why)
	}
	return s.advance(ctx)
}

// stage returns the members whose turn it is: the servers until all of them are upgraded, because no agent may
// be newer than a server.
func (s *step) stage() []*member {
	if servers := filter(s.members, isServer); len(inPhase(servers, Complete)) < len(servers) {
		return servers
	}
	return s.members
}

// current returns the member that is being upgraded, nil if there is none.
func (s *step) current() *member {
	for _, m := range s.members {
		if m.Name == s.status.Current && (m.phase == Upgrading || !m.ready() && m.phase != Failed) {
			m.phase, m.why = Upgrading, ""
			return m
		}
	}
	s.status.Current, s.status.CurrentSince, s.readySince = "", nil, time.Time{}
	// The Upgrade that has started this one may have been deleted.
	if busy := inPhase(s.stage(), Upgrading); len(busy) > 0 {
		s.choose(busy[0])
		return busy[0]
	}
	return nil
}

func (s *step) choose(m *member) {
	s.status.Current, s.status.CurrentSince = m.Name, &metav1.Time{Time: s.now.Truncate(time.Second)}
	m.phase = Upgrading
}

// failure returns why the upgrade must not continue, "" if it may.
func (s *step) failure() string {
	if s.status.Cluster != s.Cluster.ID() {
		return "the cluster was restored from a backup with this Upgrade: delete it, or change its spec to upgrade again"
	}
	for _, m := range s.members {
		if m.phase == Failed {
			return fmt.Sprintf("the upgrade of %s has failed: %s. No other node is changed; to try again, repeat `skiff upgrade` or change spec.attempt", m, m.why)
		}
		if m.Server && m.err == nil && m.phase != Complete {
			if err := release.CheckStep(m.state.Version, s.spec.Version); err != nil {
				return fmt.Sprintf("%s: %v", m, err)
			}
		}
	}
	return ""
}

// advance prepares the next members, or begins the upgrade of one.
func (s *step) advance(ctx context.Context) error {
	stage := s.stage()
	pending, blocked := inPhase(stage, Pending), inPhase(stage, Blocked)
	// Servers would be left with different versions if one of them can never follow.
	if i := slices.IndexFunc(blocked, func(m *member) bool { return m.Server && m.ready() }); i >= 0 {
		return s.report(ctx, Blocked, "%s: %s", blocked[i], blocked[i].why)
	}
	if len(pending) == 0 {
		return s.report(ctx, Blocked, "%s: %s", blocked[0], blocked[0].why)
	}
	next := pending[0]
	// All servers are prepared before the first one stops. Agents are prepared ahead while they wait for the window.
	unprepared := filter(pending, func(m *member) bool { return !s.isPrepared(m) })
	if len(unprepared) > 0 && (next.Server || next == unprepared[0] || s.opens.After(s.now)) {
		return s.prepare(ctx, unprepared[:min(len(unprepared), parallelTransfers)])
	}
	if s.opens.After(s.now) {
		return s.report(ctx, Scheduled, "the maintenance window opens on %s", s.opens.Format("Mon, 2 Jan 2006 at 15:04 MST"))
	}
	if why := s.needed(next); why != "" {
		return s.report(ctx, Blocked, "%s cannot be stopped: %s", next, why)
	}
	if next.Server && s.status.Backup == "" {
		return s.backUp(ctx)
	}
	return s.start(ctx, next)
}

const backupKey = "backup"

func (s *step) backUp(ctx context.Context) error {
	if why := s.setback(backupKey); why != "" {
		return s.report(ctx, Blocked, "%s", why)
	}
	if err := s.report(ctx, Upgrading, "making a backup"); err != nil {
		return err
	}
	location, err := s.Cluster.Backup(ctx)
	if err != nil {
		s.setBack(backupKey, fmt.Errorf("the backup failed, and no server is stopped without one; check --backup-to and its free space: %w", err))
		return ctx.Err()
	}
	s.status.Backup = location
	for _, m := range s.members {
		if m.Self {
			s.status.BackupServer = m.Name
		}
	}
	return s.report(ctx, Upgrading, "making a backup")
}

// start makes a member try the new version. The status names it first, so that no later leader starts another one.
func (s *step) start(ctx context.Context, m *member) error {
	s.choose(m)
	if err := s.reportProgress(ctx, m); err != nil {
		return err
	}
	_, err := s.call(ctx, m.Peer, upgrade.Request{
		Verb: upgrade.Start, Archive: release.Archive{Version: s.spec.Version}, Attempt: s.id, Timeout: s.timeout() + s.minReady(),
	})
	if err != nil { // if only the answer was lost, the next step finds it restarting
		s.setBack(memberKey(m), err)
	}
	return nil
}

// watch takes the current member through its trial.
func (s *step) watch(ctx context.Context, m *member) error {
	request := upgrade.Request{Archive: release.Archive{Version: s.spec.Version}}
	tried := m.ready() && m.state.Phase == upgrade.Trying && release.Compare(m.state.Version, s.spec.Version) == 0
	if !tried {
		s.readySince = time.Time{}
	} else if s.readySince.IsZero() {
		s.readySince = s.now
	}
	switch {
	case tried && s.now.Sub(s.readySince) >= s.minReady():
		request.Verb = upgrade.Accept
	case m.err == nil && m.state.Phase == upgrade.Accepted:
		if why := s.needed(m); why != "" {
			return s.report(ctx, Blocked, "%s has to restart once more, but cannot be stopped: %s", m, why)
		}
		request.Verb = upgrade.Finish
	case !tried && s.overdue(s.status.CurrentSince):
		return s.report(ctx, Failed, "%s has not become Ready with either version: run `skiff status` on its box. To continue without it, repeat `skiff upgrade` or change spec.attempt", m)
	}
	if err := s.reportProgress(ctx, m); err != nil || request.Verb == "" {
		return err
	}
	// A member that restarts may not get to answer.
	if _, err := s.call(ctx, m.Peer, request); err != nil && request.Verb == upgrade.Accept {
		return fmt.Errorf("accept the new version of %s: %w", m, err)
	}
	return nil
}

func (s *step) reportProgress(ctx context.Context, m *member) error {
	note := ""
	if m.Server && len(filter(s.members, isServer)) < 3 {
		note = "; with fewer than three servers, the API may be unavailable while it restarts"
	}
	return s.report(ctx, Upgrading, "upgrading %s%s", m, note)
}

func (s *step) complete(ctx context.Context) error {
	if !s.cleaned {
		for _, m := range filter(s.members, isServer) {
			// If this fails, the next leader or the next upgrade removes them.
			_, _ = s.call(ctx, m.Peer, upgrade.Request{Verb: upgrade.Clean, Archive: release.Archive{Version: s.spec.Version}})
		}
		s.cleaned = true
		clear(s.verified)
	}
	agents := "agents"
	if s.spec.AgentSelector != "" {
		agents = "selected agents"
	}
	return s.report(ctx, Complete, "all servers and %s run %s", agents, s.spec.Version)
}

// pause returns the time until the next step. Most causes of a block pass within seconds.
func (s *step) pause() time.Duration {
	switch {
	case s.status.Phase == Upgrading:
		return watchInterval
	case s.status.Phase == Complete:
		return idleInterval
	case s.status.Phase == Blocked && s.now.Sub(s.changed) < retryInterval:
		return time.Second
	}
	return retryInterval
}
