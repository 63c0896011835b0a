package join

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
)

const (
	someSecret  = "0123456789abcdef"
	otherSecret = "fedcba9876543210"
)

func newPKI(t *testing.T) *pki.PKI {
	t.Helper()
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// tokenFile returns the TokenFile of a server that was started with the token given, "" for none.
func tokenFile(t *testing.T, dataDir, given string) *TokenFile {
	t.Helper()
	l := &TokenFile{DataDir: dataDir, Key: "token"}
	if given != "" {
		var err error
		if l.Configured, err = pki.ParseSecret(given); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// keep simulates a start with a token, "" for none, and checks the file.
func keep(t *testing.T, dataDir string, p *pki.PKI, given string) pki.Token {
	t.Helper()
	token, err := tokenFile(t, dataDir, given).Keep(p.Server)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dataDir, "token")
	b, err := os.ReadFile(path)
	if err != nil || string(b) != token.String()+"\n" {
		t.Errorf("the file contains %q, %v; the token is %s", b, err, token)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	return token
}

// TestKeepToken simulates several starts of one server.
func TestKeepToken(t *testing.T) {
	dir, p := t.TempDir(), newPKI(t)
	made := keep(t, dir, p, "")
	if made.Hash != p.Server.Hash() {
		t.Errorf("token %s has the wrong CA hash", made)
	}
	if again := keep(t, dir, p, ""); again != made {
		t.Errorf("next start: got token %s, want %s", again, made)
	}
	named := keep(t, dir, p, someSecret)
	if named.Secret != someSecret {
		t.Errorf("with a configured secret: got token %s", named)
	}
	if again := keep(t, dir, p, someSecret); again != named {
		t.Errorf("same secret: got token %s, want %s", again, named)
	}
	if again := keep(t, dir, p, ""); again != named {
		t.Errorf("without the flag: got token %s, want %s", again, named)
	}
	whole := pki.Token{Hash: p.Server.Hash(), ID: "abcdef", Secret: otherSecret}
	if got := keep(t, dir, p, whole.String()); got != whole {
		t.Errorf("with a configured full token: got %s", got)
	}
	if got := keep(t, dir, p, "fedcba."+someSecret); got.ID != "fedcba" || got.Secret != someSecret {
		t.Errorf("with a configured ID and secret: got %s", got)
	}
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte("skiff.broken"), 0o644); err != nil {
		t.Fatal(err)
	}
	keep(t, dir, p, "") // a damaged one keeps nobody from starting
}

// TestTokenEndsWithItsAuthority checks that the token stays the same during a CA rotation.
// Afterwards, a new one replaces it, even if the old one is still configured.
func TestTokenEndsWithItsAuthority(t *testing.T) {
	dir := t.TempDir()
	p, err := pki.Open(pki.Config{Dir: datadir.PKI(dir)})
	if err != nil {
		t.Fatal(err)
	}
	had := keep(t, dir, p, someSecret)
	next, err := p.NewRotation()
	if err != nil {
		t.Fatal(err)
	}
	for _, files := range []map[string][]byte{next.Trusted, next.Signing} {
		if err := p.ReplaceShared(files); err != nil {
			t.Fatal(err)
		}
		if now := keep(t, dir, p, someSecret); now != had {
			t.Errorf("before the former CAs are retired: got token %s, want %s", now, had)
		}
	}
	files, err := pki.Retire(next.Signing, time.Time{})
	if err == nil {
		err = p.ReplaceShared(files)
	}
	if err != nil {
		t.Fatal(err)
	}
	fresh := keep(t, dir, p, someSecret)
	if fresh.ID == had.ID || fresh.Secret == had.Secret || fresh.Hash != p.Server.Hash() {
		t.Errorf("got token %s after %s", fresh, had)
	}
	for _, given := range []string{someSecret, had.String(), ""} {
		if now := keep(t, dir, p, given); now != fresh {
			t.Errorf("with %q configured: got token %s, want %s", given, now, fresh)
		}
	}
	if now := keep(t, dir, p, otherSecret); now.Secret != otherSecret {
		t.Errorf("with a new token configured: got %s", now)
	}
}

// TestOtherClustersToken checks that a token of another cluster is rejected and the stored one is
// kept.
func TestOtherClustersToken(t *testing.T) {
	dir, p := t.TempDir(), newPKI(t)
	made := keep(t, dir, p, "")
	other := tokenFile(t, dir, pki.Token{Hash: p.Client.Hash(), ID: "abcdef", Secret: someSecret}.String())
	if _, err := other.Keep(p.Server); err == nil || !strings.HasPrefix(err.Error(), "token: this token belongs to another cluster") || strings.Contains(err.Error(), someSecret) {
		t.Errorf("error %v", err)
	}
	if again := keep(t, dir, p, ""); again != made {
		t.Errorf("got token %s, want %s", again, made)
	}
	other.DataDir = t.TempDir() // a new server, which was probably meant to join
	if _, err := other.Keep(p.Server); err == nil || !strings.HasSuffix(err.Error(), "to join that cluster, add --server") {
		t.Errorf("on a new server: error %v", err)
	}
}
