package encryption

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/encryption/kek"
)

// Options configure what is encrypted in the store, and how this server protects the key.
type Options struct {
	// Resources are encrypted in addition to Secrets, see CheckResources.
	Resources []string
	// KeyProtection is how this server protects the key-encryption key, see kek.ParseProtection. ""
	// keeps the current protection, which is kek.None for a new cluster.
	KeyProtection string
	// PassphraseFile contains one passphrase per line. The first one protects the key. The others
	// are earlier passphrases or the recovery key.
	PassphraseFile string

	passphrases []string // read from PassphraseFile by Validate
}

// Validate reads PassphraseFile and returns all mistakes.
func (o *Options) Validate() (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	errs = CheckResources(o.Resources)
	o.Resources = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(o.Resources), "secrets"))))
	kind, _, err := kek.ParseProtection(cmp.Or(o.KeyProtection, kek.None))
	if err != nil {
		bad("encryption-key-protection: %w", err)
	}
	if o.PassphraseFile != "" {
		text, err := pki.ReadPassphrase(o.PassphraseFile)
		if err != nil {
			bad("encryption-passphrase-file: %w", err)
		}
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); line != "" {
				o.passphrases = append(o.passphrases, line)
			}
		}
	} else if kind == kek.Passphrase {
		bad("encryption-key-protection: set --encryption-passphrase-file to the file with the passphrase")
	}
	return errs
}

// KEK returns the configuration of the key-encryption key in the data directory dataDir.
func (o *Options) KEK(dataDir string) kek.Config {
	return kek.Config{Path: filepath.Join(dataDir, datadir.EncryptionKeyFile), Protection: o.KeyProtection, Passphrases: o.passphrases}
}

// KeepProtection sets KeyProtection to that of the existing key in the data directory dataDir,
// unless the user has set it.
func (o *Options) KeepProtection(dataDir string) (err error) {
	if o.KeyProtection == "" {
		o.KeyProtection, err = o.KEK(dataDir).Present()
		if err == nil && o.KeyProtection == kek.None && len(o.passphrases) > 0 {
			slog.Warn("the key-encryption key is not protected by encryption-passphrase-file: set encryption-key-protection to passphrase as well")
		}
	}
	return err
}
