package carotation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"

	"skiff/internal/files/atomicfile"
	"skiff/store"
)

// A thief can read the store, and has every key that the servers had before. So each server makes a key for one
// replacement, and the cluster's new secret is encrypted for these keys.

// handoverKey is the key in the store of the encrypted secret.
const handoverKey = prefix + "handover"

// recipient returns the public key with which this server receives the secret of the replacement id. The private one
// is on the disk, because the server may restart before it has received the secret.
func (m *Manager) recipient(id string) (string, error) {
	had, identity, err := m.handoverIdentity()
	if err != nil || had != id {
		if identity, err = age.GenerateX25519Identity(); err != nil {
			return "", err
		}
		if err := atomicfile.WriteSync(m.cfg.PKI.HandoverFile(), []byte(id+" "+identity.String()), 0o600); err != nil {
			return "", err
		}
	}
	return identity.Recipient().String(), nil
}

// handoverIdentity returns this server's private key, and the replacement that it is for.
func (m *Manager) handoverIdentity() (id string, _ *age.X25519Identity, _ error) {
	text, err := os.ReadFile(m.cfg.PKI.HandoverFile())
	if err != nil {
		return "", nil, err
	}
	id, key, _ := strings.Cut(string(text), " ")
	identity, err := age.ParseX25519Identity(key)
	return id, identity, err
}

func (m *Manager) removeHandoverIdentity() error {
	return atomicfile.Remove(m.cfg.PKI.HandoverFile())
}

// handOver returns the operation that stores the secret for the owners of some public keys.
func handOver(secret []byte, keys []string) (store.Op, error) {
	recipients, err := age.ParseRecipients(strings.NewReader(strings.Join(keys, "\n")))
	if err != nil {
		return store.Op{}, fmt.Errorf("read the servers' public keys: %w", err)
	}
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, recipients...)
	if err != nil {
		return store.Op{}, err
	}
	_, err = w.Write(secret)
	err = errors.Join(err, w.Close())
	return store.Op{Key: handoverKey, Value: sealed.Bytes(), Expect: store.AnyRevision}, err
}

// receive returns the secret that was handed over to this server.
func (m *Manager) receive(ctx context.Context, opts store.ReadOptions) ([]byte, error) {
	_, identity, err := m.handoverIdentity()
	if err != nil {
		return nil, err
	}
	item, _, err := m.cfg.Store.Get(ctx, handoverKey, opts)
	if err != nil {
		return nil, err
	}
	r, err := age.Decrypt(bytes.NewReader(item.Value), identity)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
