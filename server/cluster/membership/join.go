package membership

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	agentjoin "skiff/agent/join"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/internal/pki"
	"skiff/internal/version"
	"skiff/server/cluster/join"
	"skiff/server/encryption"
	"skiff/server/encryption/kek"
)

// Load returns what this server received when it joined its cluster, without the private keys. It
// is zero if the server has founded its cluster or has not joined one yet.
func Load(dataDir string) (join.ServerJoinResponse, error) {
	var m join.ServerJoinResponse
	path := filepath.Join(dataDir, datadir.ClusterFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &m)
	}
	if err != nil {
		return m, fmt.Errorf("data-dir: %s is damaged, run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`: %w", path, err)
	}
	return m, nil
}

// JoinConfig configures how a machine joins a cluster as a server.
type JoinConfig struct {
	DataDir string
	// Server is the URL of one of the cluster's servers, https://HOST:PORT, and Token a token for
	// servers.
	Server string
	Token  pki.Token
	// Name is the name of the machine's node and of the server.
	Name       string
	Witness    bool
	Encryption *encryption.Options
	// Accept returns an error if this server's configuration conflicts with the shared settings.
	Accept func(join.ServerJoinResponse) error
	// Rejoin is nil unless the machine has been a server or an agent of the cluster.
	Rejoin *Rejoin
}

// Rejoin describes a machine that joins again.
type Rejoin struct {
	// NodeKey is the public key of its node in DER form, nil if it has none.
	NodeKey []byte
	// Stop stops its server or agent. It is called once the cluster has agreed.
	Stop func() error
}

// Join makes this machine a server of the cluster. It returns the description of the cluster.
func Join(ctx context.Context, cfg JoinConfig) (join.ServerJoinResponse, error) {
	// Check the configuration before the token is used.
	m, err := cfg.request(ctx, true)
	if err == nil {
		err = cfg.Accept(m)
	}
	if err == nil && cfg.Rejoin != nil {
		err = cfg.Rejoin.Stop()
	}
	if err == nil {
		m, err = cfg.request(ctx, false)
	}
	if err == nil {
		err = cfg.Accept(m)
	}
	if err == nil {
		err = cfg.saveKey(ctx, m.EncryptionKey)
	}
	if err == nil {
		err = pki.InstallShared(datadir.PKI(cfg.DataDir), m.Identities)
	}
	if err != nil {
		return m, err
	}
	m.Identities, m.EncryptionKey = nil, ""
	b, err := json.MarshalIndent(m, "", "  ")
	if err == nil {
		err = atomicfile.WriteSync(filepath.Join(cfg.DataDir, datadir.ClusterFile), append(b, '\n'), 0o600)
	}
	return m, err
}

// request sends a join request, or only requests a preview.
func (j *JoinConfig) request(ctx context.Context, preview bool) (join.ServerJoinResponse, error) {
	var m join.ServerJoinResponse
	r := join.ServerJoinRequest{
		Token: j.Token.ID + "." + j.Token.Secret, Attempt: rand.Text(), Preview: preview, Name: j.Name, Kubernetes: version.Kubernetes,
		Encryption: true, Witness: j.Witness, KeyProtection: j.Encryption.KeyProtection,
	}
	if j.Rejoin != nil {
		r.Rejoin, r.NodeKey = true, j.Rejoin.NodeKey
	}
	body, err := json.Marshal(r)
	if err != nil {
		return m, err
	}
	answer, err := agentjoin.PostWithToken(ctx, agentjoin.Config{
		Server: j.Server, Token: j.Token, Logger: slog.Default(), Dial: hostnet.DirectDialer().DialContext,
	}, join.ServersPath, body)
	if err != nil {
		return m, err
	}
	if err = json.Unmarshal(answer, &m); err == nil && m.Store == "" {
		err = errors.New("it contains no cluster ID")
	}
	if err != nil {
		return m, fmt.Errorf("join: cannot parse the response of %s, which may run another version: %w", j.Server, err)
	}
	return m, nil
}

// saveKey writes the key-encryption key that the new server has received.
func (j *JoinConfig) saveKey(ctx context.Context, recoveryKey string) error {
	if recoveryKey == "" {
		return nil // a witness, or the cluster has none yet
	}
	key, err := kek.ParseRecoveryKey(recoveryKey)
	if err != nil {
		return fmt.Errorf("join: invalid key-encryption key: %w", err)
	}
	if err := j.Encryption.KeepProtection(j.DataDir); err != nil {
		return err
	}
	return j.Encryption.KEK(j.DataDir).Save(ctx, key)
}
