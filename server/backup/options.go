package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/internal/pki"
	"skiff/internal/protocol/volumedata"
)

// Options configure a server's regular backups.
type Options struct {
	// To is a directory, s3://BUCKET/PREFIX or node://NAME[/DIRECTORY]; "" means DefaultDir.
	To string
	S3 S3
	// Interval is the time between two backups; 0 disables regular backups.
	Interval time.Duration
	// Keep is the number of this server's backups to keep.
	Keep int
	// Volumes is nil unless the user has set To.
	Volumes *VolumeOptions
	// PassphraseFile contains the passphrase for backups. Without it, they use a secret derived
	// from the cluster's keys.
	PassphraseFile string

	passphrase string // read from PassphraseFile by Validate
}

// VolumeOptions configure the backups of volumes.
type VolumeOptions struct {
	// Interval is the time between two backups of a volume; with 0, there are only those that users ask for.
	Interval time.Duration        `json:"interval"`
	Keep     volumedata.Retention `json:"keep"`
	// Bandwidth is how many bytes per second a regular backup reads and sends, 0 for any number.
	Bandwidth int64 `json:"bandwidth"`
}

// DefaultDir returns the default directory of backups in the data directory dataDir.
func DefaultDir(dataDir string) string { return filepath.Join(dataDir, datadir.BackupsDir) }

// Validate fills in defaults and returns all mistakes.
func (o *Options) Validate(dataDir string) (errs []error) {
	if o.To == "" {
		o.To = DefaultDir(dataDir)
	}
	if o.Interval < 0 || o.Interval > 0 && o.Interval < time.Minute {
		errs = append(errs, fmt.Errorf("backup-interval: %s is too short, use 1m or more, or 0 for none", o.Interval))
	}
	if o.Keep < 1 && o.Interval > 0 {
		errs = append(errs, fmt.Errorf("backup-keep: %d would keep none, use 1 or more, or --backup-interval 0", o.Keep))
	}
	if err := o.validateTo(); err != nil {
		errs = append(errs, fmt.Errorf("backup-to: %w", err))
	}
	if o.PassphraseFile != "" {
		var err error
		if o.passphrase, err = pki.ReadPassphrase(o.PassphraseFile); err == nil {
			o.PassphraseFile, err = filepath.Abs(o.PassphraseFile)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("backup-passphrase-file: %w", err))
		}
	}
	return errs
}

func (o *Options) validateTo() error {
	if place, ok := OnNode(o.To); ok {
		if len(validation.IsDNS1123Subdomain(place.Node)) > 0 {
			return fmt.Errorf("%s names no node, use node://NAME or node://NAME/DIRECTORY", o.To)
		}
		return nil
	}
	storage, err := NewStorage(o.To, o.S3)
	if _, local := storage.(objectstore.Directory); local && err == nil {
		if _, missing := os.Stat(o.To); missing != nil && !strings.Contains(o.To, "/") {
			return fmt.Errorf("there is no directory %s: use an absolute path or, for a node, node://%[1]s", o.To)
		}
		o.To, err = filepath.Abs(o.To)
	}
	return err
}

// Passphrase returns the passphrase of the backups made by the server with the data directory
// dataDir. The error is fs.ErrNotExist if the directory contains no cluster, or if the user's
// passphrase file is missing.
func Passphrase(dataDir string) (string, error) {
	m, err := datadir.ReadMarker(dataDir)
	if err != nil {
		return "", err
	}
	if m != nil && m.BackupPassphraseFile != "" {
		passphrase, err := pki.ReadPassphrase(m.BackupPassphraseFile)
		if err != nil {
			return "", fmt.Errorf("the server was started with --backup-passphrase-file %s: %w", m.BackupPassphraseFile, err)
		}
		return regularPassphrase(dataDir, passphrase)
	}
	passphrase, err := clusterPassphrase(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s contains no cluster, run this on a server: %w", dataDir, err)
	}
	return passphrase, err
}

// Fingerprints returns those of the user's passphrase, as the server has read it and as it is in the file now.
func (o *Options) Fingerprints() (list []string) {
	if o.passphrase == "" {
		return nil
	}
	if now, err := pki.ReadPassphrase(o.PassphraseFile); err == nil && now != o.passphrase {
		list = append(list, pki.FingerprintPassphrase(now))
	}
	return append(list, pki.FingerprintPassphrase(o.passphrase))
}

// errEnded is the error for a passphrase that a thief may know.
var errEnded = errors.New("this passphrase was in use when the cluster's keys were replaced after a theft: choose another one, or remove the setting backup-passphrase-file")

func checkNotEnded(dataDir, passphrase string) error {
	ended, err := pki.HasEnded(datadir.PKI(dataDir), passphrase)
	if ended {
		return errEnded
	}
	return err
}

// regularPassphrase returns the user's passphrase, unless there is none or a thief may know it.
func regularPassphrase(dataDir, users string) (string, error) {
	if users != "" {
		if err := checkNotEnded(dataDir, users); !errors.Is(err, errEnded) {
			return users, err
		}
	}
	return clusterPassphrase(dataDir)
}

// clusterPassphrase returns the default passphrase for backups. All servers of the cluster have the
// same one.
func clusterPassphrase(dataDir string) (string, error) {
	return pki.Secret(datadir.PKI(dataDir), "backup")
}
