package carotation

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"skiff/internal/pki"
	"skiff/store"
)

// Phase is a phase of a rotation.
type Phase string

// The phases in order. "" is the phase of a cluster that has never rotated its CAs.
const (
	Trusting Phase = "trusting"
	Signing  Phase = "signing"
	Retired  Phase = "retired"
)

// The phases of a replacement after a theft, in order.
const (
	Preparing Phase = "preparing"
	Locking   Phase = "locking"
	Replaced  Phase = "replaced"
)

// IsReplacing reports whether a replacement has begun, and is not finished.
func (p Phase) IsReplacing() bool { return p == Preparing || p == Locking }

const (
	// prefix is below skiff.internal, which is not a valid resource name, so that the API does not
	// serve it.
	prefix     = "skiff.internal/authorities/"
	planKey    = prefix + "plan"
	recordsKey = prefix + "servers/"
)

// plan describes the CAs that all servers must have.
type plan struct {
	// Generation increases by one with each step. 0 stands for the first CAs, which have no plan.
	Generation int64     `json:"generation"`
	Phase      Phase     `json:"phase"`
	Since      time.Time `json:"since"`
	// Files are the files of pki.PKI.Shared in this phase, and Next those of the next phase.
	Files map[string][]byte `json:"files"`
	Next  map[string][]byte `json:"next,omitempty"`

	// ID identifies a replacement while it is prepared. Servers are those that take part in it, and Steps the
	// files that follow Files.
	ID      string              `json:"id,omitempty"`
	Servers []string            `json:"servers,omitempty"`
	Steps   []map[string][]byte `json:"steps,omitempty"`

	revision int64
	// secret is the cluster's new secret, which encrypts the plan, if this server does not have it in its files yet.
	secret []byte
}

// errOtherSecret means that this server cannot decrypt the plan.
var errOtherSecret = errors.New("it is encrypted with a different secret than this server's")

// readPlan returns the plan, one with generation 0 if there is none.
func (m *Manager) readPlan(ctx context.Context, opts store.ReadOptions) (*plan, error) {
	item, _, err := m.cfg.Store.Get(ctx, planKey, opts)
	if errors.Is(err, store.ErrNotFound) {
		return &plan{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the plan of the CA rotation: %w", err)
	}
	p := &plan{revision: item.Revision}
	text, err := m.open(item.Value, nil)
	if errors.Is(err, errOtherSecret) {
		if secret, failed := m.receive(ctx, opts); failed == nil {
			p.secret = secret
			text, err = m.open(item.Value, secret)
		}
	}
	if err == nil {
		err = json.Unmarshal(text, p)
	}
	if err != nil {
		return nil, fmt.Errorf("read the plan of the CA rotation: %w", err)
	}
	return p, nil
}

// writePlan replaces the plan with the given revision, together with other changes. It fails if the plan has changed
// since.
func (m *Manager) writePlan(ctx context.Context, p *plan, revision int64, also ...store.Op) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	sealed, err := m.seal(text, p.secret)
	if err != nil {
		return err
	}
	_, err = m.cfg.Store.Txn(ctx, append(also, store.Op{Key: planKey, Value: sealed, Expect: revision})...)
	return err
}

// aead returns a cipher with a key that all servers have, but that is not in the store. It is derived from the
// cluster's secret, which is in this server's files if root is nil.
func (m *Manager) aead(root []byte) (cipher.AEAD, error) {
	const purpose = "authorities"
	secret, err := m.cfg.PKI.Secret(purpose)
	if root != nil {
		secret, err = pki.SecretFrom(root, purpose)
	}
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (m *Manager) seal(text, root []byte) ([]byte, error) {
	aead, err := m.aead(root)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, text, []byte(planKey)), nil
}

func (m *Manager) open(sealed, root []byte) ([]byte, error) {
	aead, err := m.aead(root)
	if err != nil {
		return nil, err
	}
	text, err := aead.Open(nil, nil, sealed, []byte(planKey))
	if err != nil {
		return nil, errOtherSecret
	}
	return text, nil
}
