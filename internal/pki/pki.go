package pki

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/utils/clock"

	"skiff/internal/files/atomicfile"
)

// Config configures a PKI.
type Config struct {
	// Dir is the directory of the files. If it does not exist, it is created with mode 0700.
	Dir string
	// Clock is the wall clock; nil means the real one.
	Clock clock.WithTicker
	// Logger logs renewals and their failures; nil means slog.Default().
	Logger *slog.Logger
}

// PKI contains a cluster's CAs, and the certificates issued here.
type PKI struct {
	// Server signs the serving certificates of API servers.
	Server *Authority
	// Kubelet signs the serving certificates of the nodes' own APIs. Only servers trust it, and not
	// for API servers.
	Kubelet *Authority
	// Client signs the certificates with which users, nodes and components authenticate to the API
	// server.
	Client *Authority
	// FrontProxy signs the certificates with which the API server authenticates to aggregated API
	// servers (request header authentication).
	FrontProxy *Authority
	// Peer signs the certificates for connections between servers. It is not used for anyone else.
	Peer *Authority

	accountKeys atomic.Pointer[AccountKeys]
	lockdown    atomic.Pointer[Lockdown]
	// sharing is held while the files that all servers share are read or replaced.
	sharing sync.RWMutex

	dir   string
	clock clock.WithTicker
	log   *slog.Logger

	mu     sync.Mutex
	leaves map[string]*Certificate
}

// Open reads the CAs in cfg.Dir, and creates missing ones.
func Open(cfg Config) (*PKI, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open identities: %w", err)
	}
	if err := os.Chmod(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open identities: %w", err)
	}
	p := &PKI{dir: cfg.Dir, clock: cfg.Clock, log: cfg.Logger, leaves: map[string]*Certificate{}}
	if p.clock == nil {
		p.clock = clock.RealClock{}
	}
	p.log = cmp.Or(p.log, slog.Default())
	if err := finishReplacing(cfg.Dir); err != nil {
		return nil, fmt.Errorf("open identities: %w", err)
	}
	_, err := os.Stat(filepath.Join(cfg.Dir, serverCA+".crt"))
	fresh := errors.Is(err, os.ErrNotExist)
	// They are opened concurrently, because each waits for the disk: on a card that takes 30 ms per
	// sync, opening one after the other would add 0.4 s to a start.
	var g errgroup.Group
	g.Go(open(&p.Server, cfg.Dir, serverCA))
	g.Go(open(&p.Client, cfg.Dir, clientCA))
	g.Go(open(&p.FrontProxy, cfg.Dir, frontProxyCA))
	g.Go(open(&p.Peer, cfg.Dir, peerCA))
	if fresh {
		g.Go(open(&p.Kubelet, cfg.Dir, kubeletCA))
	}
	g.Go(p.openAccountKeys)
	g.Go(p.openLockdown)
	err = g.Wait()
	if err == nil && !fresh {
		p.Kubelet, err = openKubeletAuthority(cfg.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open identities: %w", err)
	}
	return p, nil
}

// The names of the CAs' files, and of the file with the service account key.
const (
	serverCA          = "server-ca"
	clientCA          = "client-ca"
	frontProxyCA      = "front-proxy-ca"
	peerCA            = "peer-ca"
	kubeletCA         = "kubelet-serving-ca"
	serviceAccountKey = "service-account.key"
	// clusterSecretFile stores the result of clusterSecret after the first server CA was replaced,
	// formerFile the hashes of replaced server CAs.
	clusterSecretFile = "cluster.secret"
	formerFile        = "former-authorities"
	// lockdownFile stores the Lockdown, endedFile the fingerprints of stolen passphrases.
	lockdownFile = "lockdown"
	endedFile    = "ended-passphrases"
)

// Missing returns the path of a file that Open would make anew in a directory that has been in use, "" if there is none.
func Missing(dir string) string {
	lacks := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return errors.Is(err, os.ErrNotExist)
	}
	names := []string{serverCA + ".crt", clientCA + ".crt", frontProxyCA + ".crt", peerCA + ".crt", serviceAccountKey}
	if !lacks(kubeletCA + ".key") { // see openKubeletAuthority
		names = append(names, kubeletCA+".crt")
	}
	if i := slices.IndexFunc(names, lacks); i >= 0 {
		return filepath.Join(dir, names[i])
	}
	return ""
}

// authorities returns all CAs of p by name.
func (p *PKI) authorities() map[string]*Authority {
	return map[string]*Authority{serverCA: p.Server, clientCA: p.Client, frontProxyCA: p.FrontProxy, peerCA: p.Peer, kubeletCA: p.Kubelet}
}

// AccountKeys returns the keys for service account tokens.
func (p *PKI) AccountKeys() *AccountKeys { return p.accountKeys.Load() }

func (p *PKI) openAccountKeys() error {
	path := filepath.Join(p.dir, serviceAccountKey)
	if _, err := OpenKey(path); err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	keys, err := readAccountKeys(data)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	p.accountKeys.Store(keys)
	return nil
}

// openKubeletAuthority opens the CA for nodes. Directories of earlier versions do not have it. In
// that case, each server of the cluster derives the same key.
func openKubeletAuthority(dir string) (*Authority, error) {
	path := filepath.Join(dir, kubeletCA+".key")
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		key, err := deriveKey(dir, kubeletCA)
		if err != nil {
			return nil, err
		}
		data, err := encodeKey(key)
		if err != nil {
			return nil, err
		}
		if err := atomicfile.WriteSync(path, data, 0o600); err != nil {
			return nil, err
		}
	}
	return openAuthority(dir, kubeletCA)
}

func open(into **Authority, dir, name string) func() error {
	return func() error {
		a, err := openAuthority(dir, name)
		*into = a
		return err
	}
}

// Certificate returns the identity's certificate. It reads it from disk, and issues a new one if
// there is none, if it is due, or if it does not match id. Further calls with the same id.Name
// return the same Certificate, with id's names.
func (p *PKI) Certificate(id Identity) (*Certificate, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, ok := p.leaves[id.Name]; ok {
		return c, c.SetNames(id.Names)
	}
	c := &Certificate{pki: p, id: id, path: filepath.Join(p.dir, id.Name+".pem")}
	if err := c.load(); err != nil {
		return nil, err
	}
	p.leaves[id.Name] = c
	return c, nil
}

// Check renews every certificate that is due. It is cheap if there is none.
func (p *PKI) Check() error { return p.eachLeaf((*Certificate).check) }

// eachLeaf calls f for every certificate, without holding the lock.
func (p *PKI) eachLeaf(f func(*Certificate) error) error {
	p.mu.Lock()
	leaves := slices.Collect(maps.Values(p.leaves))
	p.mu.Unlock()
	var errs []error
	for _, c := range leaves {
		errs = append(errs, f(c))
	}
	return errors.Join(errs...)
}

// checkInterval is for servers that nobody connects to, because handshakes also renew certificates
// that are due.
const checkInterval = time.Hour

// Run calls Check every hour until ctx ends.
func (p *PKI) Run(ctx context.Context) error {
	t := p.clock.NewTicker(checkInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.C():
			p.checkAndLog()
		}
	}
}

func (p *PKI) checkAndLog() {
	if err := p.Check(); err != nil {
		p.log.Warn("cannot renew certificates, retrying in an hour", "err", err)
	}
}
