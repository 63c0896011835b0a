package carotation

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"skiff/internal/chans"
	"skiff/internal/pki"
	"skiff/store"
)

// ReplaceAll starts the replacement of all keys after a theft, also in the middle of a rotation. If one is in
// progress, it does nothing. The servers finish it by themselves, and all of them must take part.
func (m *Manager) ReplaceAll(ctx context.Context) error {
	p, err := m.readPlan(ctx, store.ReadOptions{})
	if err != nil || p.Phase.IsReplacing() {
		return err
	}
	all, err := m.records(ctx)
	if err != nil {
		return err
	}
	members := m.cfg.Members(ctx)
	servers := slices.Sorted(maps.Keys(members))
	for _, server := range servers {
		if !members[server] {
			return refuse("server %s is not responding: start it or, if it was stolen or is gone for good, add --remove %s", server, server)
		}
		if !all[server].Replaces {
			return refuse("server %s cannot replace its keys, probably because it runs an earlier version: upgrade it first", server)
		}
	}
	return m.replace(ctx, p, &plan{Phase: Preparing, ID: rand.Text(), Servers: servers})
}

// ErrReplacing is the error of what must wait for the end of a replacement.
var ErrReplacing = errors.New("the cluster's keys are being replaced, try again")

// CheckNotReplacing returns ErrReplacing during a replacement. Whatever hands out keys, or writes something that they
// have signed to the store, calls it after it has used them.
func (m *Manager) CheckNotReplacing() error {
	if m.preparing.Load() || m.cfg.PKI.Lockdown() == pki.Locked {
		return ErrReplacing
	}
	return nil
}

// arrived returns the records of the servers that take part in a replacement, nil unless all of them have carried out
// the plan. It waits for those that do not answer: they would be locked out, and the others may need their votes.
func (m *Manager) arrived(ctx context.Context, p *plan, all map[string]serverRecord) (records []serverRecord) {
	members := m.cfg.Members(ctx)
	for _, server := range p.Servers {
		if _, is := members[server]; !is {
			continue // it was removed
		}
		if all[server].Generation != p.Generation {
			return nil
		}
		records = append(records, all[server])
	}
	return records
}

// advance takes the next step of a replacement, except for the last one. It returns the time until the next check.
func (m *Manager) advance(ctx context.Context, p *plan, all map[string]serverRecord) (time.Duration, error) {
	if p.Phase == Locking && len(p.Steps) == 1 {
		return 0, nil // see Conclude
	}
	records := m.arrived(ctx, p, all)
	if records == nil {
		return memberPause, nil
	}
	var err error
	if p.Phase == Preparing {
		err = m.lock(ctx, p, records)
	} else {
		err = m.writePlan(ctx, p.following(Locking), p.revision)
	}
	if isConflict(err) {
		err = nil // another server was faster
	}
	return 0, err
}

// lock creates the new keys, and hands them over to the servers.
func (m *Manager) lock(ctx context.Context, p *plan, records []serverRecord) error {
	var recipients, passphrases []string
	for _, r := range records {
		recipients, passphrases = append(recipients, r.Recipient), append(passphrases, r.Passphrases...)
	}
	r, err := m.cfg.PKI.NewReplacement(passphrases)
	if err != nil {
		return err
	}
	handover, err := handOver(r.Secret, recipients)
	if err != nil {
		return err
	}
	p.Steps, p.secret = r.Steps, r.Secret
	return m.writePlan(ctx, p.following(Locking), p.revision, handover)
}

// following returns the plan for the next one of Steps.
func (p *plan) following(phase Phase) *plan {
	return &plan{Generation: p.Generation + 1, Phase: phase, Since: time.Now().UTC(), Files: p.Steps[0], Steps: p.Steps[1:], Servers: p.Servers, secret: p.secret}
}

// concludePause is the interval at which Conclude checks for the other servers.
const concludePause = 200 * time.Millisecond

// Conclude takes the last step of a replacement, if there is one, until ctx ends. Only the leader runs it, again after
// each change of the CAs. When no server accepts the old keys any more, it calls revoke, which deletes the credentials
// in the store, and then it ends the lockdown. revoke may be called again.
func (m *Manager) Conclude(ctx context.Context, revoke func(context.Context) error) {
	for failed := ""; ctx.Err() == nil && m.cfg.PKI.Lockdown() == pki.Locked; chans.Sleep(ctx, concludePause) {
		if err := m.conclude(ctx, revoke); err != nil && ctx.Err() == nil && err.Error() != failed {
			failed = err.Error()
			m.cfg.Logger.Warn("cannot finish the replacement of the keys yet, retrying", "err", err)
		}
	}
}

func (m *Manager) conclude(ctx context.Context, revoke func(context.Context) error) error {
	p, err := m.readPlan(ctx, store.ReadOptions{})
	if err != nil || p.Phase != Locking || len(p.Steps) != 1 {
		return err
	}
	all, err := m.records(ctx)
	if err != nil || m.arrived(ctx, p, all) == nil {
		return err
	}
	if err := revoke(ctx); err != nil {
		return err
	}
	return m.writePlan(ctx, p.following(Replaced), p.revision, store.Op{Key: handoverKey, Expect: store.AnyRevision})
}
