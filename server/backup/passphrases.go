package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
)

// KeepPassphrase stores the default passphrase of the cluster in dataDir, which is derived from keys that are about to be
// deleted or replaced. It is not stored with the backups, because those may be on a shared disk. Without keys, it does nothing.
func KeepPassphrase(dataDir string) error {
	passphrase, err := clusterPassphrase(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	dir, sum := filepath.Join(dataDir, datadir.PassphrasesDir), sha256.Sum256([]byte(passphrase))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteSync(filepath.Join(dir, hex.EncodeToString(sum[:6])), []byte(passphrase+"\n"), 0o600); err != nil {
		return err
	}
	return atomicfile.SyncDir(dataDir)
}

// KeptPassphrases returns the passphrases of the clusters that dataDir has had before: what KeepPassphrase has stored, and
// those of the state that a restore or a rejoin has replaced. The user's own is among them if it is no longer used.
func KeptPassphrases(dataDir string) (passphrases []string) {
	if m, err := datadir.ReadMarker(dataDir); err == nil && m != nil && m.BackupPassphraseFile != "" {
		if users, err := pki.ReadPassphrase(m.BackupPassphraseFile); err == nil && checkNotEnded(dataDir, users) != nil {
			passphrases = append(passphrases, users)
		}
	}
	for _, name := range datadir.Saved(dataDir) {
		read := clusterPassphrase
		if filepath.Dir(name) == datadir.PassphrasesDir {
			read = pki.ReadPassphrase
		}
		if passphrase, err := read(filepath.Join(dataDir, name)); err == nil && !slices.Contains(passphrases, passphrase) {
			passphrases = append(passphrases, passphrase)
		}
	}
	return passphrases
}
