package restic

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/crypto/scrypt"

	"skiff/internal/files/objectstore"
)

// ErrPassphrase is returned if no passphrase opens a repository.
var ErrPassphrase = errors.New("wrong passphrase")

const (
	// maxKeys bounds the work that a repository can cause.
	maxKeys = 8
	// author is the host name in the keys, snapshots and locks that Skiff writes.
	author = "skiff"
)

type keyFile struct {
	Created  time.Time `json:"created"`
	Username string    `json:"username"`
	Hostname string    `json:"hostname"`
	KDF      string    `json:"kdf"`
	N        int       `json:"N"`
	R        int       `json:"r"`
	P        int       `json:"p"`
	Salt     []byte    `json:"salt"`
	Data     []byte    `json:"data"`
}

func (f *keyFile) derive(passphrase string) (Key, error) {
	secret, err := scrypt.Key([]byte(passphrase), f.Salt, f.N, f.R, f.P, KeySize)
	if err != nil {
		return Key{}, err
	}
	return KeyFrom(secret), nil
}

// keyFiles returns the intact key files by their names.
func keyFiles(ctx context.Context, s objectstore.Store) (map[string]keyFile, error) {
	files, err := s.List(ctx, "keys", false)
	all := map[string]keyFile{}
	for _, file := range files[:min(len(files), maxKeys)] {
		data, err := objectstore.Read(ctx, s, "keys/"+file.Name, maxSmallFile)
		if err != nil {
			return nil, err
		}
		var f keyFile
		if Hash(data).String() == file.Name && json.Unmarshal(data, &f) == nil {
			all["keys/"+file.Name] = f
		}
	}
	return all, err
}

// FindSecrets returns those of a repository that one of the passphrases opens. It does not try keys that cost more than
// those of SetPassphrase with maxWorkFactor.
func FindSecrets(ctx context.Context, s objectstore.Store, maxWorkFactor int, passphrases ...string) (found Secrets, err error) {
	files, err := keyFiles(ctx, s)
	maps.DeleteFunc(files, func(_ string, f keyFile) bool {
		return f.KDF != "scrypt" || f.R != 8 || f.P < 1 || f.N > 1<<maxWorkFactor/f.P
	})
	for _, passphrase := range passphrases {
		for _, f := range files {
			key, _ := f.derive(passphrase) // an invalid one opens nothing
			if plain, err := key.Open(slices.Clone(f.Data)); err == nil && json.Unmarshal(plain, &found) == nil && found.Name != "" {
				return found, nil
			}
		}
	}
	if found.valid() { // a key of restic
		return found, nil
	}
	return Secrets{}, cmp.Or(err, ErrPassphrase)
}

// SetPassphrase makes a passphrase open the repository, instead of those that it has set before. label is public, and
// identifies the passphrase. workFactor is the logarithm of scrypt's N.
func (r *Repository) SetPassphrase(ctx context.Context, passphrase, label string, workFactor int) error {
	files, err := keyFiles(ctx, r.Store)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(files)), func(f keyFile) bool { return f.Username == label }) {
		f := keyFile{Created: time.Now(), Username: label, Hostname: author, KDF: "scrypt", N: 1 << workFactor, R: 8, P: 1, Salt: make([]byte, 64)}
		rand.Read(f.Salt)
		key, err := f.derive(passphrase)
		if err != nil {
			return err
		}
		f.Data = key.Seal(nil, encode(r.Secrets))
		if err := objectstore.Write(ctx, r.Store, "keys/"+Hash(encode(f)).String(), encode(f)); err != nil {
			return err
		}
	}
	for name, f := range files {
		if f.Hostname == author && f.Username != label {
			err = errors.Join(err, r.Store.Remove(ctx, name))
		}
	}
	return err
}
