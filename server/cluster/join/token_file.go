package join

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
)

// TokenFile stores this server's join token for agents in the data directory.
type TokenFile struct {
	DataDir string
	// Configured is the token from the configuration, zero if none, and Key the option that set it.
	Configured pki.Token
	Key        string
}

// TokenKey returns the option that a token was set with.
func TokenKey(file string) string {
	if file != "" {
		return "token-file"
	}
	return "token"
}

// ReadToken returns the token from the options token and token-file, "" if neither is set. Setting
// both is an error.
func ReadToken(text, file string) (string, error) {
	switch {
	case file == "":
		return strings.TrimSpace(text), nil
	case text != "":
		return "", errors.New("token: set token or token-file, not both")
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("token-file: %w", err)
	}
	if text = strings.TrimSpace(string(b)); text == "" {
		return "", fmt.Errorf("token-file: %s is empty", file)
	}
	return text, nil
}

// Path returns the path of the token's file.
func (t *TokenFile) Path() string { return filepath.Join(t.DataDir, datadir.TokenFile) }

// endedPath returns the path of the file with the fingerprints of invalidated tokens. It prevents a
// token from becoming valid again because it is still in a configuration file.
func (t *TokenFile) endedPath() string { return filepath.Join(t.DataDir, datadir.EndedTokensFile) }

// Keep determines the join token, writes it to the file and returns it. It is the configured token,
// else the stored one, else a new one. If the configured token is a secret without an ID, Keep
// retains the stored ID. A token is invalidated when the CA that it names is retired, which is
// always the oldest trusted one.
func (t *TokenFile) Keep(ca *pki.Authority) (pki.Token, error) {
	hash := ca.OldestTrustedHash(datadir.PKI(t.DataDir))
	kept, err := t.read()
	if err == nil && kept.Hash != "" && kept.Hash != hash {
		kept, err = pki.Token{}, t.end(kept)
	}
	if err != nil {
		return pki.Token{}, err
	}
	want := t.Configured
	if want.Secret != "" && slices.Contains(t.ended(), fingerprint(want)) {
		slog.Warn("the configured join token was invalidated when the cluster's CAs were replaced: configure the new token, or remove the setting", "path", t.Path())
		want = pki.Token{}
	}
	if want.Secret == "" || want.Secret == kept.Secret && want.ID == "" {
		want.ID, want.Secret = kept.ID, kept.Secret
	}
	if pki.IsCluster(datadir.PKI(t.DataDir), want.Hash) {
		want.Hash = "" // the CA may have been replaced since
	}
	token, err := want.Complete(hash)
	if err != nil && kept.Secret == "" {
		return pki.Token{}, fmt.Errorf("%s: %w; to join that cluster, add --server", t.Key, err)
	} else if err != nil {
		return pki.Token{}, fmt.Errorf("%s: %w", t.Key, err)
	}
	if token == kept {
		return token, nil
	}
	if err := atomicfile.WriteSync(t.Path(), []byte(token.String()+"\n"), 0o600); err != nil {
		return pki.Token{}, fmt.Errorf("write the join token: %w", err)
	}
	return token, nil
}

// end records a token as invalidated.
func (t *TokenFile) end(ended pki.Token) error {
	had := t.ended()
	if slices.Contains(had, fingerprint(ended)) {
		return nil
	}
	text := strings.Join(append(had, fingerprint(ended)), "\n") + "\n"
	if err := atomicfile.WriteSync(t.endedPath(), []byte(text), 0o600); err != nil {
		return fmt.Errorf("invalidate the join token: %w", err)
	}
	return nil
}

func (t *TokenFile) ended() []string {
	b, err := os.ReadFile(t.endedPath())
	if err != nil {
		return nil // the file does not exist until a token is invalidated
	}
	return strings.Fields(string(b))
}

// fingerprint identifies a token by the hash of its secret.
func fingerprint(t pki.Token) string {
	sum := sha256.Sum256([]byte(t.Secret))
	return hex.EncodeToString(sum[:])
}

// read returns the stored token, zero if there is none.
func (t *TokenFile) read() (pki.Token, error) {
	b, err := os.ReadFile(t.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return pki.Token{}, nil
	}
	if err != nil {
		return pki.Token{}, fmt.Errorf("read the join token: %w", err)
	}
	token, err := pki.ParseToken(string(b))
	if err != nil {
		slog.Warn("cannot parse the stored join token, replacing it", "path", t.Path(), "err", err)
		return pki.Token{}, nil
	}
	return token, nil
}
