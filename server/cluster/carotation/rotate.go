package carotation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"skiff/internal/pki"
	"skiff/store"
)

// ErrNotNow is wrapped by errors that tell an administrator why a step is not possible now.
var ErrNotNow = errors.New("not now")

type notNow struct{ text string }

func (n *notNow) Error() string        { return n.text }
func (n *notNow) Is(target error) bool { return target == ErrNotNow }

func refuse(format string, args ...any) error { return &notNow{fmt.Sprintf(format, args...)} }

// AccountTokenGrace is how long service account tokens signed with the former key stay valid after
// Finish. Pods get new tokens within a day.
const AccountTokenGrace = 25 * time.Hour

func isConflict(err error) bool {
	_, ok := errors.AsType[*store.ConflictError](err)
	return ok
}

// Rotate starts the replacement of all CAs.
func (m *Manager) Rotate(ctx context.Context) error {
	p, err := m.current(ctx)
	if err != nil {
		return err
	}
	if p.Phase.IsReplacing() {
		return refuse("the replacement of all keys has been in progress since %s: run `skiff certificate replace-all` to see why that is not finished", p.Since.Format(time.RFC3339))
	}
	if p.Phase == Trusting || p.Phase == Signing {
		return refuse("a CA rotation has been in progress since %s: finish it first", p.Since.Format(time.RFC3339))
	}
	all, err := m.records(ctx)
	if err != nil {
		return err
	}
	for server := range m.cfg.Members(ctx) {
		if _, ok := all[server]; !ok {
			return refuse("server %s does not support CA rotation, probably because it runs an earlier version: upgrade it first", server)
		}
	}
	s, err := m.cfg.PKI.NewRotation()
	if err != nil {
		return err
	}
	return m.replace(ctx, p, &plan{Phase: Trusting, Files: s.Trusted, Next: s.Signing})
}

// Finish retires the former CAs and invalidates all join tokens. It fails if some servers or nodes
// do not have the new CAs yet, unless leaveBehind is set: then they are locked out.
func (m *Manager) Finish(ctx context.Context, leaveBehind bool) error {
	p, err := m.current(ctx)
	if err != nil {
		return err
	}
	if p.Phase != Signing {
		return refuse("there are no former CAs to retire, or the new ones do not sign yet")
	}
	status, err := m.Status(ctx)
	if err != nil {
		return err
	}
	if behind := status.behind(); len(behind) > 0 && !leaveBehind {
		return refuse("%s would be locked out: wait until all are up to date, or use --force to lock them out", strings.Join(behind, ", "))
	}
	files, err := pki.Retire(p.Files, time.Now().Add(AccountTokenGrace))
	if err != nil {
		return err
	}
	// Delete the tokens first, so that a finished rotation leaves none behind.
	if err := m.cfg.EndTokens(ctx); err != nil {
		return err
	}
	return m.replace(ctx, p, &plan{Phase: Retired, Files: files})
}

// current returns the plan, or an error if this server has not carried it out yet.
func (m *Manager) current(ctx context.Context) (*plan, error) {
	p, err := m.readPlan(ctx, store.ReadOptions{})
	if err == nil && p.Generation != m.Generation() {
		err = refuse("this server is installing new CAs, try again")
	}
	return p, err
}

func (m *Manager) replace(ctx context.Context, p, next *plan) error {
	next.Generation, next.Since = p.Generation+1, time.Now().UTC()
	err := m.writePlan(ctx, next, p.revision)
	if isConflict(err) {
		return refuse("the CA rotation was changed concurrently, see `skiff certificate status`")
	}
	return err
}

// Status describes the progress of a rotation.
type Status struct {
	// Phase is "" if the cluster has never rotated its CAs.
	Phase Phase     `json:"phase,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Generation increases with each step.
	Generation int64 `json:"generation,omitempty"`
	// Self is the name of the server that reports.
	Self string `json:"self,omitempty"`
	// Servers and Nodes report for each name whether it has completed the phase.
	Servers map[string]bool `json:"servers"`
	Nodes   map[string]bool `json:"nodes"`
	// Differences has, for each setting on which the servers disagree, the groups of those that have the same value.
	Differences map[string][][]string `json:"differences,omitempty"`
}

// behind returns the servers and nodes that have not completed the phase.
func (s *Status) behind() (list []string) {
	for _, name := range s.ServersBehind() {
		list = append(list, "server "+name)
	}
	for _, name := range s.NodesBehind() {
		list = append(list, "node "+name)
	}
	return list
}

// ServersBehind returns the names of the servers that have not completed the phase.
func (s *Status) ServersBehind() []string { return notYet(s.Servers) }

// NodesBehind returns the names of the nodes that have not completed the phase.
func (s *Status) NodesBehind() []string { return notYet(s.Nodes) }

func notYet(done map[string]bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(done)), func(name string) bool { return done[name] })
}

// Status returns the progress of the rotation.
func (m *Manager) Status(ctx context.Context) (*Status, error) {
	p, err := m.readPlan(ctx, store.ReadOptions{})
	if err != nil {
		return nil, err
	}
	all, err := m.records(ctx)
	if err != nil {
		return nil, err
	}
	s := &Status{Phase: p.Phase, Since: p.Since, Generation: p.Generation, Self: m.cfg.Server, Servers: map[string]bool{}, Nodes: map[string]bool{}}
	for server := range m.cfg.Members(ctx) {
		r, ok := all[server]
		s.Servers[server] = ok && r.Generation == p.Generation
	}
	s.Differences = differences(all, slices.Sorted(maps.Keys(s.Servers)))
	for node, generation := range m.cfg.Nodes() {
		if _, server := s.Servers[node]; server {
			continue
		}
		s.Nodes[node] = p.Generation == 0 || generation == strconv.FormatInt(p.Generation, 10)
	}
	return s, nil
}
