package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"aead.dev/minisign"
	"golang.org/x/term"
)

// throwawayKey is used for releases without a key of their own, and is kept, so that such releases can
// be installed one after the other.
const throwawayKey = "bin/throw-away.key"

// passwordVariable has the password of the private key in CI, where nobody can type it.
const passwordVariable = "RELEASE_KEY_PASSWORD"

// loadKey reads a private key that `minisign -G` has made.
func loadKey(path string) (minisign.PrivateKey, error) {
	// The build must not get the password.
	password := os.Getenv(passwordVariable)
	os.Unsetenv(passwordVariable)
	if path == "" {
		return loadThrowawayKey()
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return minisign.PrivateKey{}, fmt.Errorf("private key: %w", err)
	}
	if !minisign.IsEncrypted(text) {
		var key minisign.PrivateKey
		if err := key.UnmarshalText(text); err != nil {
			return key, fmt.Errorf("%s is not a private key of minisign: %w", path, err)
		}
		return key, nil
	}
	if password == "" {
		if password, err = askPassword(path); err != nil {
			return minisign.PrivateKey{}, err
		}
	}
	key, err := minisign.DecryptKey(password, text)
	if err != nil {
		return key, fmt.Errorf("private key %s: the password is wrong, or the file is damaged", path)
	}
	return key, nil
}

func askPassword(path string) (string, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return "", fmt.Errorf("private key %s: set %s to its password, because there is no terminal", path, passwordVariable)
	}
	fmt.Fprintf(os.Stderr, "Password of %s: ", path)
	password, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(os.Stderr)
	return string(password), err
}

// loadThrowawayKey creates the throw-away key if there is none yet.
func loadThrowawayKey() (minisign.PrivateKey, error) {
	var key minisign.PrivateKey
	text, err := os.ReadFile(throwawayKey)
	if errors.Is(err, os.ErrNotExist) {
		if _, key, err = minisign.GenerateKey(nil); err == nil {
			text, err = key.MarshalText()
		}
		if err == nil {
			err = os.MkdirAll(filepath.Dir(throwawayKey), 0o755)
		}
		if err == nil {
			err = os.WriteFile(throwawayKey, text, 0o600)
		}
	}
	if err != nil {
		return key, fmt.Errorf("throw-away key: %w", err)
	}
	if err := key.UnmarshalText(text); err != nil {
		return key, fmt.Errorf("throw-away key %s, which you can delete: %w", throwawayKey, err)
	}
	fmt.Fprintf(os.Stderr, `release: WARNING: this release is signed with a throw-away key, %s.
release: It is only for tests. To publish a release, set RELEASE_KEY (docs/internals/releasing.md).
release: Its public key, for minisign -P: %s
`, throwawayKey, publicKey(key))
	return key, nil
}

func publicKey(key minisign.PrivateKey) string { return key.Public().(minisign.PublicKey).String() }

// sign writes the signature of a file next to it. Its comments name neither a time nor a path, so
// that it is reproducible.
func (r *release) sign(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	message := minisign.NewReader(f)
	if _, err := io.Copy(io.Discard, message); err != nil {
		return err
	}
	return os.WriteFile(path+".minisig", r.signature(message, filepath.Base(path)), 0o644)
}

// signature signs a message. Upgrades read the version and the architecture from the trusted comment
// (internal/release), so its form must not change.
func (r *release) signature(message *minisign.Reader, name string) []byte {
	return message.SignWithComments(r.key, "Skiff "+r.version+", "+name, "signature of a release of Skiff")
}
