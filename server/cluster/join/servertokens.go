package join

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"skiff/internal/pki"
	"skiff/store"
)

const (
	// serverTokens is the prefix of the tokens for servers in the store. The API serves nothing
	// below skiff.internal, because this is not a valid resource name.
	serverTokens = "skiff.internal/server-tokens/"

	// DefaultServerTokenLife and MaxServerTokenLife are the default and the maximum lifetime of a
	// token for servers.
	DefaultServerTokenLife, MaxServerTokenLife = time.Hour, 24 * time.Hour
	// maxServerTokens is the maximum number of tokens for servers.
	maxServerTokens = 100
)

// ServerToken lets one machine join as a server. Only its creator knows the secret.
type ServerToken struct {
	ID          string    `json:"id"`
	Description string    `json:"description,omitempty"`
	Expires     time.Time `json:"expires"`
	// Server is the name of the server that has joined with the token, "" if it is unused.
	Server string `json:"server,omitempty"`
}

// storedServerToken is the stored form of a ServerToken.
type storedServerToken struct {
	ServerToken
	// Hash is the SHA-256 of the secret, which has 82 random bits.
	Hash []byte `json:"hash"`
	// Attempt is the SHA-256 of ServerJoinRequest.Attempt.
	Attempt []byte `json:"attempt,omitempty"`
	// For is the only name with which a server can join, "" for any.
	For string `json:"for,omitempty"`
}

// ServerTokens manages the tokens for joining as a server. Servers have the cluster's private keys.
// Therefore, these tokens are not Secrets of the API, which many programs may write. Only
// administrators create and list them, and each one can be used once, for a short time.
type ServerTokens struct {
	Store store.Store
	// Now is the wall clock.
	Now func() time.Time
}

// errTokenRefused does not give the exact reason, so that nobody learns anything by guessing
// tokens.
var errTokenRefused = errors.New("the token is wrong, has expired, was used or was deleted")

// Create creates a token and returns its ID and secret.
func (s *ServerTokens) Create(ctx context.Context, description string, life time.Duration) (id, secret string, err error) {
	return s.CreateFor(ctx, "", description, life)
}

// CreateFor is like Create, for the server with a name.
func (s *ServerTokens) CreateFor(ctx context.Context, name, description string, life time.Duration) (id, secret string, err error) {
	there, err := s.List(ctx)
	if err != nil {
		return "", "", err
	}
	if len(there) >= maxServerTokens {
		return "", "", fmt.Errorf("there are already %d tokens for servers, delete some of them", len(there))
	}
	random, err := pki.NewToken("")
	if err != nil {
		return "", "", err
	}
	hash := sha256.Sum256([]byte(random.Secret))
	kept := storedServerToken{ServerToken{ID: random.ID, Description: description, Expires: s.Now().Add(life).UTC().Truncate(time.Second)}, hash[:], nil, name}
	if err := s.write(ctx, kept, 0); err != nil {
		return "", "", fmt.Errorf("write the token: %w", err)
	}
	return random.ID, random.Secret, nil
}

// List returns the tokens that have not expired, and deletes those that have.
func (s *ServerTokens) List(ctx context.Context) ([]ServerToken, error) {
	all, err := s.Store.List(ctx, serverTokens, store.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the tokens for servers: %w", err)
	}
	var list []ServerToken
	var ended []store.Op
	for _, item := range all.Items {
		var kept storedServerToken
		if json.Unmarshal(item.Value, &kept) != nil || !s.Now().Before(kept.Expires) {
			ended = append(ended, store.Op{Key: item.Key, Expect: store.AnyRevision})
			continue
		}
		list = append(list, kept.ServerToken)
	}
	if len(ended) > 0 {
		// Ignore errors, for example without a quorum: expired tokens do no harm.
		_, _ = s.Store.Txn(ctx, ended...)
	}
	return list, nil
}

// Delete deletes a token and reports whether it existed.
func (s *ServerTokens) Delete(ctx context.Context, id string) (bool, error) {
	revisions, err := s.Store.Txn(ctx, store.Op{Key: serverTokens + id, Expect: store.AnyRevision})
	if err != nil {
		return false, fmt.Errorf("delete the token %s: %w", id, err)
	}
	return revisions[0] != 0, nil
}

// DeleteAll deletes all tokens.
func (s *ServerTokens) DeleteAll(ctx context.Context) error {
	all, err := s.List(ctx)
	if err != nil {
		return err
	}
	for _, token := range all {
		if _, err := s.Delete(ctx, token.ID); err != nil {
			return err
		}
	}
	return nil
}

// presentedToken is the token of a ServerJoinRequest, not yet marked as used.
type presentedToken struct {
	tokens   *ServerTokens
	kept     storedServerToken
	revision int64
}

// check returns the request's token, or errTokenRefused if it is not valid.
func (s *ServerTokens) check(ctx context.Context, a ServerJoinRequest) (*presentedToken, error) {
	id, secret, _ := strings.Cut(a.Token, ".")
	if !IsID(id) {
		return nil, errTokenRefused
	}
	item, _, err := s.Store.Get(ctx, serverTokens+id, store.ReadOptions{})
	if errors.Is(err, store.ErrNotFound) {
		return nil, errTokenRefused
	}
	if err != nil {
		return nil, fmt.Errorf("look up the token %s: %w", id, err)
	}
	c := &presentedToken{tokens: s, revision: item.Revision}
	if err := json.Unmarshal(item.Value, &c.kept); err != nil {
		return nil, fmt.Errorf("read the token %s: %w", id, err)
	}
	hash := sha256.Sum256([]byte(secret))
	if subtle.ConstantTimeCompare(hash[:], c.kept.Hash) != 1 || !s.Now().Before(c.kept.Expires) || !c.isFor(a) {
		return nil, errTokenRefused
	}
	return c, nil
}

// isFor reports whether the token is unused, or was used by the same attempt, whose response may
// have been lost.
func (p *presentedToken) isFor(a ServerJoinRequest) bool {
	if p.kept.For != "" && p.kept.For != a.Name {
		return false
	}
	attempt := sha256.Sum256([]byte(a.Attempt))
	return p.kept.Server == "" || a.Attempt != "" && p.kept.Server == a.Name && subtle.ConstantTimeCompare(attempt[:], p.kept.Attempt) == 1
}

// use marks the token as used. Only one of several concurrent attempts succeeds, even through
// different servers.
func (p *presentedToken) use(ctx context.Context, a ServerJoinRequest) error {
	if p.kept.Server != "" {
		return nil
	}
	attempt := sha256.Sum256([]byte(a.Attempt))
	p.kept.Server, p.kept.Attempt = a.Name, attempt[:]
	err := p.tokens.write(ctx, p.kept, p.revision)
	if _, taken := errors.AsType[*store.ConflictError](err); taken {
		return errTokenRefused
	}
	if err != nil {
		return fmt.Errorf("mark the token %s as used: %w", p.kept.ID, err)
	}
	return nil
}

// write stores a token if the stored one is still at revision, 0 for a new token.
func (s *ServerTokens) write(ctx context.Context, kept storedServerToken, revision int64) error {
	value, err := json.Marshal(kept)
	if err != nil {
		return err
	}
	_, err = s.Store.Txn(ctx, store.Op{Key: serverTokens + kept.ID, Value: value, Expect: revision})
	return err
}
