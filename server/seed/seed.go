// Package seed makes a new cluster of the objects of another one, without running a server. Objects keep their UIDs,
// times, status and addresses. Each gets Skiff's defaults and passes its validation; no webhook or policy is asked.
//
//	result, err := seed.Try(ctx, in)   // changes nothing
//	result, err := seed.Write(ctx, in) // the next start of a server has the objects
//
// See docs/internals/adr/0082-objects-and-keys-of-k3s.md.
package seed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/objects"
	"skiff/internal/pki"
	"skiff/server/config"
	"skiff/server/encryption"
	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/fsm"
	"skiff/store/mvcc"
)

// Input is what a cluster is made of.
type Input struct {
	// Config is that of the first server. It must have been validated, and must have the plan's Settings.
	Config *config.Config
	Plan   *objects.Plan
	// Identities keep the other cluster's kubeconfigs and tokens working.
	Identities pki.Heritage
}

// Result says what has become of the objects.
type Result struct {
	// Stored is the number of the plan's objects that the cluster has.
	Stored int
	// Notes have the fate Cannot for each object that was refused, and Comes for warnings.
	Notes []objects.Note
}

// Try is like Write, but keeps nothing. It also reports what the ingress controller will say of the routes.
func Try(ctx context.Context, in Input) (Result, error) {
	dir, err := os.MkdirTemp("", "skiff-trial-") // only for keys that are made here
	if err != nil {
		return Result{}, err
	}
	defer os.RemoveAll(dir)
	p, lost, err := openIdentities(dir, in.Identities)
	if err != nil {
		return Result{}, err
	}
	l, err := load(ctx, in, p, func(s *mvcc.Store) (store.Store, error) { return s, nil })
	if err != nil {
		return Result{}, err
	}
	if err := l.checkRoutes(ctx); err != nil {
		return Result{}, err
	}
	return Result{l.stored, append(lost, l.notes...)}, nil
}

// Write gives the data directory of in.Config the new cluster, all at once: after a power cut it has all of it, or what
// it had before. Images and volumes stay, and the state of an earlier cluster is put aside as by a restore.
func Write(ctx context.Context, in Input) (_ Result, err error) {
	dir, err := datadir.Open(in.Config.DataDir, datadir.Server)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	r, err := datadir.NewReplacement(dir.Path())
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	p, lost, err := openIdentities(r.Staged(), in.Identities)
	if err != nil {
		return Result{}, err
	}
	l, err := load(ctx, in, p, func(s *mvcc.Store) (store.Store, error) { return encrypted(ctx, in.Config, r.Staged(), s) })
	if err != nil {
		return Result{}, err
	}
	err = cluster.Seed(datadir.Store(r.Staged()), func(w io.Writer) error {
		_, err := fsm.WriteState(w, l.backend.State(), rand.Text())
		return err
	})
	if err = errors.Join(err, atomicfile.SyncDir(r.Staged())); err != nil {
		return Result{}, err
	}
	_, err = r.Commit(dir, func(m *datadir.Marker) {
		m.Role, m.Authority, m.Node = datadir.Server, p.Server.Hash(), in.Config.NodeName
	})
	return Result{l.stored, append(lost, l.notes...)}, err
}

// openIdentities creates the cluster's CAs and keys in the data directory dir.
func openIdentities(dir string, h pki.Heritage) (p *pki.PKI, notes []objects.Note, err error) {
	if p, err = pki.Open(pki.Config{Dir: datadir.PKI(dir)}); err != nil {
		return nil, nil, err
	}
	lost, err := p.Inherit(h)
	for _, why := range lost {
		notes = append(notes, objects.Note{Resource: "credentials", Text: why.Error()})
	}
	return p, notes, err
}

// memoryStore has no files that could keep old values.
type memoryStore struct{ *mvcc.Store }

// Purge implements encryption.Purger.
func (memoryStore) Purge(context.Context, int64) error { return nil }

// Purged implements encryption.Purger.
func (memoryStore) Purged() (int64, error) { return 0, nil }

// encrypted returns a store that encrypts what the configuration says, with a key that it writes to the data directory dir.
func encrypted(ctx context.Context, cfg *config.Config, dir string, s *mvcc.Store) (store.Store, error) {
	options := cfg.Encryption
	if err := options.KeepProtection(dir); err != nil {
		return nil, err
	}
	key, err := options.KEK(dir).Open(ctx) // an earlier attempt may have made one
	if err != nil {
		return nil, err
	}
	keys, err := encryption.Open(ctx, encryption.Config{
		Store: memoryStore{s}, Server: cfg.NodeName, KEK: options.KEK(dir), Resources: options.Resources, Log: slog.Default(),
		Identity: func() (string, error) { return pki.Secret(datadir.PKI(dir), "encryption") },
		Members:  func(context.Context) []string { return []string{cfg.NodeName} },
	}, key)
	if err == nil {
		err = keys.EnsureKeys(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt the Secrets: %w", err)
	}
	return keys.Store(), nil
}
