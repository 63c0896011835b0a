package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Lockdown says how far the replacement of all keys after a theft has come on this server. It is one of the shared
// files, so that it holds from the moment at which a server has the new keys, also after a restart without a majority.
type Lockdown string

const (
	// NoLockdown is the state of a cluster that has not had a replacement, or has finished a rotation since.
	NoLockdown Lockdown = ""
	// Locked means that a thief may still reach other servers, or the store. Nothing that is signed with the new
	// keys may be written there, and no token that he could have made is valid.
	Locked Lockdown = "locked"
	// Replaced means that no former key is trusted. Nodes that were off may still have certificates from one.
	Replaced Lockdown = "replaced"
)

// Lockdown returns this server's state.
func (p *PKI) Lockdown() Lockdown { return *p.lockdown.Load() }

func (p *PKI) setLockdown(text []byte) {
	state := Lockdown(text)
	p.lockdown.Store(&state)
}

func (p *PKI) openLockdown() error {
	text, err := os.ReadFile(filepath.Join(p.dir, lockdownFile))
	if p.setLockdown(text); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Replacement has the steps that replace all keys after a theft. Unlike in a Rotation, no credential of the old keys
// is valid on a server that has the new ones, except for that of peers: the servers need each other to take the steps.
type Replacement struct {
	// Secret is the new secret of the cluster, for SecretFrom.
	Secret []byte
	// Steps are files for ReplaceShared. All servers must have one before any gets the next. The first locks out all
	// clients of the old CAs, the following two the peers. The last ends the lockdown, and replaces the server CA,
	// and with it the servers' join tokens.
	Steps []map[string][]byte
}

// NewReplacement creates successors for all keys. It does not change anything yet. ended are the fingerprints of
// passphrases that must not be used any more (see FingerprintPassphrase).
func (p *PKI) NewReplacement(ended []string) (*Replacement, error) {
	r, err := p.NewRotation()
	if err != nil {
		return nil, err
	}
	last, err := Retire(r.Signing, time.Time{})
	if err != nil {
		return nil, err
	}
	secret := make([]byte, sha256.Size)
	_, _ = rand.Read(secret) // never fails
	ended = append(strings.Fields(string(last[endedFile])), ended...)
	slices.Sort(ended)
	last[clusterSecretFile] = []byte(hex.EncodeToString(secret) + "\n")
	last[endedFile] = []byte(strings.Join(slices.Compact(ended), "\n"))
	last[lockdownFile] = []byte(Replaced)

	locked := withAuthority(last, serverCA, r.Trusted)
	locked[lockdownFile] = []byte(Locked)
	return &Replacement{secret, []map[string][]byte{withAuthority(locked, peerCA, r.Trusted), withAuthority(locked, peerCA, r.Signing), locked, last}}, nil
}

// withAuthority returns files with one CA taken from others.
func withAuthority(files map[string][]byte, name string, others map[string][]byte) map[string][]byte {
	files = maps.Clone(files)
	files[name+".crt"], files[name+".key"] = others[name+".crt"], others[name+".key"]
	return files
}

// HandoverFile returns the file for the key with which this server receives a Replacement.
func (p *PKI) HandoverFile() string { return filepath.Join(p.dir, "handover.key") }
