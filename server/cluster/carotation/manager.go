package carotation

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/chans"
	"skiff/internal/host/wallclock"
	"skiff/internal/pki"
	"skiff/store"
)

// Config configures a Manager.
type Config struct {
	Store store.Store
	PKI   *pki.PKI
	// Server is this server's name.
	Server string
	// Names returns the names and addresses for this server's certificate.
	Names func() pki.Names
	// Settings are fingerprints of the settings that must be the same on all servers, by key.
	Settings map[string]string
	// Members returns the cluster's servers, and whether each one is reachable.
	Members func(context.Context) map[string]bool
	// Nodes returns the CA generation that each node reports, "" if it reports none.
	Nodes func() map[string]string
	// Changed is called after the files in PKI have been replaced.
	Changed func(Phase)
	// EndTokens deletes all join tokens.
	EndTokens func(context.Context) error
	// Passphrases returns the fingerprints of the passphrases on this server that end with a replacement, and
	// Leaving is called before the server gets the keys of one. Both may be nil.
	Passphrases func() []string
	Leaving     func() error
	Logger      *slog.Logger
}

// Manager keeps a server's CAs and certificates in line with the rotation that is recorded in the
// store.
type Manager struct {
	cfg        Config
	generation atomic.Int64
	preparing  atomic.Bool
	// turn serializes apply.
	turn sync.Mutex
	// look wakes Run.
	look chan struct{}
}

// New returns a Manager that Run starts.
func New(cfg Config) *Manager { return &Manager{cfg: cfg, look: make(chan struct{}, 1)} }

// Generation returns the generation of the CAs in use, 0 for the cluster's first ones.
func (m *Manager) Generation() int64 { return m.generation.Load() }

// Trigger makes Run check everything now, for example after a change of this server's names.
func (m *Manager) Trigger() {
	chans.Notify(m.look)
}

const (
	// retryPause is the delay after a failure, for example without a quorum.
	retryPause = 5 * time.Second
	// memberPause is the interval of the checks whether the servers that a step waits for are still
	// reachable.
	memberPause = time.Second
)

// Run carries out rotations until ctx ends. It only works after a change in the store or a call of
// Trigger.
func (m *Manager) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := m.follow(ctx); err != nil && ctx.Err() == nil {
			m.cfg.Logger.Debug("cannot update the CAs yet, retrying", "err", err)
			pause := retryPause
			if m.CheckNotReplacing() != nil {
				pause = concludePause // the steps close the connections between servers, and pods wait
			}
			chans.Sleep(ctx, pause)
		}
	}
	return nil
}

// follow carries out rotations until an error occurs or ctx ends.
func (m *Manager) follow(ctx context.Context) error {
	w, err := m.cfg.Store.Watch(prefix, m.cfg.Store.Revision())
	if err != nil {
		return err
	}
	defer w.Close()
	for {
		again, err := m.step(ctx)
		if err != nil {
			return err
		}
		batch, changed, err := w.Poll()
		if err != nil {
			return err
		}
		if len(batch.Events) > 0 {
			continue
		}
		m.await(ctx, changed, again)
		if ctx.Err() != nil {
			return nil
		}
	}
}

// await waits for a change, for a call of Trigger, or until it is time to check again, 0 for never.
func (m *Manager) await(ctx context.Context, changed <-chan struct{}, again time.Duration) {
	var due <-chan time.Time
	if again > 0 {
		timer := wallclock.NewTimer(again)
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-changed:
	case <-m.look:
	case <-due:
	case <-ctx.Done():
	}
}

// step takes the steps that are possible now. It returns the time until the next check, 0 to wait
// for a change.
func (m *Manager) step(ctx context.Context) (time.Duration, error) {
	p, err := m.apply(ctx)
	if err != nil {
		return 0, err
	}
	all, err := m.records(ctx)
	if err == nil {
		err = m.writeRecord(ctx, p, all)
	}
	if err == nil && p.Phase.IsReplacing() {
		return m.advance(ctx, p, all)
	}
	if err != nil || p.Phase != Trusting {
		return 0, err
	}
	for server, answers := range m.cfg.Members(ctx) {
		if answers && all[server].Generation < p.Generation {
			return memberPause, nil
		}
	}
	return 0, m.sign(ctx, p)
}

// sign moves from Trusting to Signing, unless another server has done so.
func (m *Manager) sign(ctx context.Context, p *plan) error {
	next := &plan{Generation: p.Generation + 1, Phase: Signing, Since: time.Now().UTC(), Files: p.Next}
	err := m.writePlan(ctx, next, p.revision)
	if isConflict(err) {
		return nil
	}
	return err
}

// Apply installs the CAs from the server's local state. It must be called before the server accepts
// connections.
func (m *Manager) Apply(ctx context.Context) error {
	_, err := m.apply(ctx)
	if errors.Is(err, errOtherSecret) {
		return nil // after a power cut, the files may be ahead of the state
	}
	return err
}

func (m *Manager) apply(ctx context.Context) (*plan, error) {
	m.turn.Lock()
	defer m.turn.Unlock()
	p, err := m.readPlan(ctx, store.ReadOptions{Stale: true})
	if err != nil || p.Generation == m.generation.Load() {
		return p, err
	}
	if p.Phase == Preparing {
		m.preparing.Store(true)
		m.generation.Store(p.Generation)
		return p, nil
	}
	installed := m.cfg.PKI.HasShared(p.Files) // in an earlier run or on joining
	if !installed {
		if err := m.install(p); err != nil {
			return nil, err
		}
	}
	m.preparing.Store(false)
	m.generation.Store(p.Generation)
	if !installed {
		m.cfg.Changed(p.Phase)
	}
	return p, m.removeHandoverIdentity()
}

func (m *Manager) install(p *plan) error {
	if p.secret != nil && m.cfg.Leaving != nil {
		if err := m.cfg.Leaving(); err != nil {
			return err
		}
	}
	if err := m.cfg.PKI.ReplaceShared(p.Files); err != nil {
		return err
	}
	m.cfg.Logger.Info("installed new CAs", "phase", p.Phase)
	return nil
}
