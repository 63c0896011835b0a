package pki

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ReadPassphrase reads a passphrase from a file, without the white space around it.
func ReadPassphrase(file string) (string, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(b))
	if text == "" {
		return "", fmt.Errorf("%s is empty", file)
	}
	return text, nil
}

// FingerprintPassphrase identifies a passphrase. It is slow, because people choose passphrases that can be guessed.
func FingerprintPassphrase(text string) string {
	sum, _ := pbkdf2.Key(sha256.New, text, []byte("skiff ended passphrase"), 200_000, sha256.Size) // only fails for other sizes
	return hex.EncodeToString(sum)
}

// HasEnded reports whether a server used the passphrase when the keys of the cluster in dir were replaced after a theft.
func HasEnded(dir, passphrase string) (bool, error) {
	text, err := os.ReadFile(filepath.Join(dir, endedFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return len(text) > 0 && slices.Contains(strings.Fields(string(text)), FingerprintPassphrase(passphrase)), err
}
