package kek

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"

	"skiff/internal/files/atomicfile"
)

// Config configures where a server stores its copy of the key, and how it protects it.
type Config struct {
	// Path is the path of the file.
	Path string
	// Protection is a text for ParseProtection.
	Protection string
	// Passphrases open the file. If Protection is Passphrase, the first one protects it. The others
	// are earlier passphrases or the recovery key.
	Passphrases []string
}

// format is the version of the file's format. It increases when earlier releases cannot read the
// new one.
const format = 1

// file is the content of the key file.
type file struct {
	Format int `json:"format"`
	// ID is the key's ID, and Protection the configured protection when the file was written.
	ID         string `json:"id"`
	Protection string `json:"protection"`
	// Key is the key, sealed by the protection.
	Key []byte `json:"key"`
}

// protection encrypts the key, so that reading the file does not reveal it.
type protection interface {
	seal(ctx context.Context, secret []byte) ([]byte, error)
	open(ctx context.Context, sealed []byte) ([]byte, error)
}

// The kinds of protection. KMS is "unix", because a plugin is configured by the URL of its socket.
const (
	None       = "none"
	Passphrase = "passphrase"
	TPM        = "tpm"
	KMS        = "unix"
)

// ParseProtection returns the kind of a protection and the path of its device or socket. The text
// is "none", "passphrase", "tpm", "tpm:DEVICE", or "unix:///SOCKET" for a KMS plugin.
func ParseProtection(text string) (kind, at string, err error) {
	kind, at, _ = strings.Cut(text, ":")
	switch {
	case kind == None && text == None, kind == Passphrase && text == Passphrase:
		return kind, "", nil
	case text == TPM:
		return kind, defaultTPM, nil
	case kind == TPM && strings.HasPrefix(at, "/"):
		return kind, at, nil
	case kind == KMS && strings.HasPrefix(at, "///"):
		return kind, at[2:], nil
	}
	return "", "", fmt.Errorf("unknown protection %q, use none, passphrase, tpm, tpm:DEVICE, or unix:///SOCKET of a KMS plugin", text)
}

func (c Config) protection(text string, passphrase string) (protection, error) {
	kind, at, err := ParseProtection(text)
	switch {
	case err != nil:
		return nil, err
	case kind == Passphrase && passphrase == "":
		return nil, errors.New("set --encryption-passphrase-file to the file with its passphrase")
	case kind == Passphrase:
		return passphraseProtection(passphrase), nil
	case kind == TPM:
		return tpmProtection(at), nil
	case kind == KMS:
		return kmsProtection(at), nil
	}
	return noProtection{}, nil
}

// noProtection stores the key in plain text, so that only the file's permissions protect it.
type noProtection struct{}

func (noProtection) seal(_ context.Context, secret []byte) ([]byte, error) { return secret, nil }
func (noProtection) open(_ context.Context, sealed []byte) ([]byte, error) { return sealed, nil }

// Present returns the protection of the existing file, None if there is no file.
func (c Config) Present() (string, error) {
	f, err := c.read()
	if err != nil || f == nil {
		return None, err
	}
	return f.Protection, nil
}

// Open returns the key, nil if there is none yet. If the protection or the passphrase has changed,
// Open writes the file again.
func (c Config) Open(ctx context.Context) (*Key, error) {
	f, err := c.read()
	if err != nil {
		return nil, err
	}
	if f == nil {
		key := c.recovery("")
		if key == nil {
			return nil, nil
		}
		return key, c.Save(ctx, key)
	}
	key, fresh, err := c.open(ctx, f)
	if err != nil {
		if key = c.recovery(f.ID); key == nil {
			return nil, fmt.Errorf("cannot open the key-encryption key in %s: %w; the recovery key from `skiff secrets key` also opens it, as a line in the file named by --encryption-passphrase-file", c.Path, err)
		}
	}
	if fresh {
		return key, nil
	}
	if err := c.Save(ctx, key); err != nil {
		return nil, err
	}
	switch {
	case f.Protection == None && c.Protection != None:
		slog.Warn("the key-encryption key was unprotected on this disk until now: run `skiff secrets rotate --kek`, and remove older backups from this disk")
	case f.Protection != None && c.Protection == None:
		slog.Warn("the key-encryption key is now unprotected on this disk, because encryption-key-protection is none", "path", c.Path)
	}
	return key, nil
}

func (c Config) read() (*file, error) {
	b, err := os.ReadFile(c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("data-dir: %w", err)
	}
	return c.parse(b)
}

// OpenCopy returns the key in the content of another file, such as that in a backup. It writes nothing.
func (c Config) OpenCopy(ctx context.Context, content []byte) (*Key, error) {
	f, err := c.parse(content)
	if err != nil {
		return nil, err
	}
	if key := c.recovery(f.ID); key != nil {
		return key, nil
	}
	key, _, err := c.open(ctx, f)
	return key, err
}

func (c Config) parse(b []byte) (*file, error) {
	f := new(file)
	if err := json.Unmarshal(b, f); err != nil {
		return nil, fmt.Errorf("data-dir: %s is damaged, restore it from a backup: %w", c.Path, err)
	}
	if f.Format > format {
		return nil, fmt.Errorf("data-dir: %s has format version %d, this skiff knows up to %d: start the newer version that wrote it", c.Path, f.Format, format)
	}
	return f, nil
}

// open decrypts the key. fresh reports whether the file is up to date.
func (c Config) open(ctx context.Context, f *file) (key *Key, fresh bool, err error) {
	has, _, err := ParseProtection(f.Protection)
	if err != nil {
		return nil, false, err
	}
	at := f.Protection
	if wants, _, err := ParseProtection(c.Protection); err == nil && wants == has {
		at = c.Protection // the device or socket may have moved
	}
	passphrases := c.Passphrases
	if has != Passphrase || len(passphrases) == 0 {
		passphrases = []string{""}
	}
	for i, passphrase := range passphrases {
		by, err := c.protection(at, passphrase)
		if err != nil {
			return nil, false, err
		}
		secret, openErr := by.open(ctx, f.Key)
		if errors.Is(openErr, errPassphrase) && i < len(passphrases)-1 {
			continue
		}
		if openErr != nil {
			return nil, false, openErr
		}
		if len(secret) != size || fromSecret(secret).ID != f.ID {
			return nil, false, errors.New("the file is damaged, restore it from a backup")
		}
		renewed, ok := by.(interface {
			current(context.Context, []byte) bool
		})
		return fromSecret(secret), f.Protection == c.Protection && i == 0 && (!ok || renewed.current(ctx, f.Key)), nil
	}
	return nil, false, errPassphrase
}

// recovery returns the recovery key with the ID from the configured passphrases, or any recovery
// key if id is "".
func (c Config) recovery(id string) *Key {
	for _, text := range c.Passphrases {
		if key, err := ParseRecoveryKey(text); err == nil && (id == "" || key.ID == id) {
			return key
		}
	}
	return nil
}

// Save writes the key to the file.
func (c Config) Save(ctx context.Context, key *Key) error {
	passphrase := ""
	if len(c.Passphrases) > 0 {
		passphrase = c.Passphrases[0]
	}
	by, err := c.protection(c.Protection, passphrase)
	if err != nil {
		return fmt.Errorf("encryption-key-protection: %w", err)
	}
	f := file{Format: format, ID: key.ID, Protection: c.Protection}
	if f.Key, err = by.seal(ctx, key.secret); err != nil {
		return fmt.Errorf("encryption-key-protection: %w", err)
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err == nil {
		err = atomicfile.WriteSync(c.Path, append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the key-encryption key: %w", err)
	}
	return nil
}
