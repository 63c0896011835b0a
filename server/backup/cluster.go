package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/internal/protocol/volumedata"
	"skiff/server/api/adminapi"
	"skiff/server/manifests/folder"
	"skiff/store"
)

// files are the files and directories of the data directory that backups include: what users have
// written, and the key-encryption key for the Secrets in the state.
var files = []string{
	datadir.TokenFile, datadir.EndedTokensFile, datadir.ManifestsDir, datadir.RegistriesDir, datadir.RegistriesFile, datadir.StaticPodsDir, datadir.EncryptionKeyFile,
}

const (
	// ConfigName is the name of the user's configuration file in an archive, and identitiesPrefix
	// the directory of the CAs and keys.
	ConfigName       = "config.yaml"
	identitiesPrefix = datadir.PKIDir + "/"
)

// Store provides the cluster's state. cluster.Store and etcd.Store implement it.
type Store interface {
	Cluster() string
	Backup(ctx context.Context, w io.Writer) (revision int64, err error)
	Revision() int64
}

// Server makes backups of the cluster on one of its servers.
type Server struct {
	// Saved is that of Config, for the regular archives.
	Saved func(ctx context.Context, location string)
	// Node is the server's name.
	Node, DataDir string
	// Address returns the address of the server's HTTPS port, host:port.
	Address func() string
	// ConfigFile is the user's configuration file. It may be missing.
	ConfigFile string
	Options    Options
	PKI        *pki.PKI
	Store      Store
	// Common returns the settings that all servers share, for servers that join later.
	Common func() any
	// Check returns an error while no backup may be made.
	Check func() error
	// Records has the Targets, encrypted. IsServer reports whether a node is one of the cluster's servers.
	Records  store.Store
	IsServer func(node string) bool
	Nodes    volumedata.Client
}

// Scheduler returns the scheduler of regular backups, nil if they are disabled.
func (s *Server) Scheduler() (*Scheduler, error) {
	if s.Options.Interval == 0 {
		return nil, nil
	}
	return s.scheduler()
}

// Save adds an archive to the regular ones, even if those are disabled, and returns its location.
func (s *Server) Save(ctx context.Context) (string, error) {
	scheduler, err := s.scheduler()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	location, _, err := scheduler.put(ctx)
	return location, err
}

func (s *Server) scheduler() (*Scheduler, error) {
	scheduler, err := s.schedulerFor(s.ownTarget(), s.Node, s.Options.Keep)
	if err == nil {
		scheduler.cfg.Saved = s.Saved
	}
	return scheduler, err
}

// SaveWithVolumes adds an archive to the backups of volumes, which are of little use without the objects of their
// application. Such archives only replace each other.
func (s *Server) SaveWithVolumes(ctx context.Context, t Target) error {
	scheduler, err := s.schedulerFor(t, s.Node+"+volumes", 3)
	if err != nil {
		return err
	}
	return scheduler.Make(ctx)
}

func (s *Server) schedulerFor(t Target, maker string, keep int) (*Scheduler, error) {
	storage, err := s.Open(t)
	if err != nil {
		return nil, fmt.Errorf("backup-to: %w", err)
	}
	store := sha256.Sum256([]byte(s.Store.Cluster()))
	origin := Origin{Node: maker, Cluster: s.PKI.ID()[:8], Store: fmt.Sprintf("%.4x", store)}
	return NewScheduler(Config{
		Storage: storage, Origin: origin, Interval: s.Options.Interval, Keep: keep, Log: slog.Default(),
		Write: func(ctx context.Context, w io.Writer) error {
			write, err := s.prepare("", t.Passphrase)
			if err != nil {
				return err
			}
			return write(ctx, w)
		},
		Revision: s.Store.Revision,
	}), nil
}

// prepare returns a function that writes an archive. An empty passphrase stands for that of regular
// backups, which is the configured one if there is one.
func (s *Server) prepare(passphrase, configured string) (write func(context.Context, io.Writer) error, err error) {
	// The files come first, so that the passphrase is not older than the keys.
	contents, err := s.files()
	if err = errors.Join(err, s.Check()); err != nil {
		return nil, fmt.Errorf("back up: %w", err)
	}
	random := passphrase == "" && configured == ""
	if passphrase == "" {
		passphrase, err = regularPassphrase(s.DataDir, configured)
		if err == nil && configured != "" && passphrase != configured {
			slog.Warn("the backup gets the passphrase that `skiff backup passphrase` prints, because a thief may know the one in this file: replace it, and restart skiff", "path", s.Options.PassphraseFile)
		}
	} else {
		err = checkNotEnded(s.DataDir, passphrase)
	}
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, w io.Writer) error {
		return Write(w, passphrase, Contents{
			Header: Header{Time: time.Now().UTC(), Node: s.Node, Cluster: s.Store.Cluster(), Authority: s.PKI.Server.Hash(), Address: s.Address()},
			Files:  contents, RandomPassphrase: random,
			State: func(w io.Writer) error {
				if _, err := s.Store.Backup(ctx, w); err != nil {
					return err
				}
				return errors.Join(s.checkKey(contents[datadir.EncryptionKeyFile]), s.Check())
			},
		})
	}, nil
}

// checkKey returns an error if the key-encryption key has changed since it was read, because the
// state may need the new one.
func (s *Server) checkKey(was []byte) error {
	now, err := os.ReadFile(filepath.Join(s.DataDir, datadir.EncryptionKeyFile))
	if err == nil && string(now) != string(was) {
		err = errors.New("the key-encryption key has changed in the meantime, try again")
	}
	return err
}

// files returns the CAs and keys, the settings that all servers share, and the files that users
// have written.
func (s *Server) files() (map[string][]byte, error) {
	all, err := identityFiles(s.PKI)
	if err != nil {
		return nil, err
	}
	common, err := json.MarshalIndent(s.Common(), "", "  ")
	if err != nil {
		return nil, err
	}
	all[datadir.ClusterFile] = append(common, '\n')
	for _, name := range files {
		if err := addFiles(all, s.DataDir, name); err != nil {
			return nil, err
		}
	}
	config, err := os.ReadFile(s.ConfigFile)
	if err == nil {
		all[ConfigName] = config
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return all, nil
}

// addFiles adds a file, or all files below a directory, if it exists. It adds what links lead to, because
// their targets may be lost with the box. parents are the directories through which name was reached.
func addFiles(all map[string][]byte, dir, name string, parents ...fs.FileInfo) error {
	path := filepath.Join(dir, name)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) || errors.Is(err, syscall.ENOTDIR):
		return nil
	case err != nil:
		return err
	case info.Mode().IsRegular():
		all[name], err = os.ReadFile(path)
		return err
	case !info.IsDir() || slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }):
		return nil
	}
	// A link to a folder of manifests may lead to a whole repository, and the state has its manifests.
	if _, err := os.Readlink(path); err == nil && strings.HasPrefix(name, datadir.ManifestsDir+"/") {
		return nil
	}
	if strings.HasPrefix(name, datadir.ManifestsDir+"/") && folder.HasData(dir, name) { // the backups of volumes have that
		return nil
	}
	entries, err := os.ReadDir(path)
	for i := 0; err == nil && i < len(entries); i++ {
		err = addFiles(all, dir, filepath.Join(name, entries[i].Name()), append(parents, info)...)
	}
	return err
}

// Path is the path at which administrators get a backup (POST, with a Request), and a Summary
// of the regular ones (GET).
const Path = "/skiff/v1/backup"

// Request configures a backup.
type Request struct {
	// Passphrase encrypts the backup; "" stands for the passphrase of regular backups.
	Passphrase string `json:"passphrase,omitempty"`
	// Keep adds the backup to the regular ones instead. The response is its location.
	Keep bool `json:"keep,omitempty"`
}

// ServeHTTP serves Path. The response to a POST is an archive.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		adminapi.Handler(s.summary).ServeHTTP(w, r)
		return
	}
	var request Request
	err := adminapi.ErrMethod(r)
	if r.Method == http.MethodPost {
		err = adminapi.Decode(r, &request)
	}
	if err != nil {
		adminapi.WriteError(w, err)
		return
	}
	if request.Keep {
		adminapi.Handler(func(r *http.Request) (any, error) { return s.Save(context.WithoutCancel(r.Context())) }).ServeHTTP(w, r)
		return
	}
	write, err := s.prepare(request.Passphrase, s.Options.passphrase)
	if err != nil {
		adminapi.WriteError(w, apierrors.NewInternalError(err))
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// A backup may take longer than the timeout of requests. If the client disconnects, writing
	// fails.
	if err := write(context.WithoutCancel(r.Context()), w); err != nil {
		slog.Warn("backup failed", "err", err)
		panic(http.ErrAbortHandler) // abort the connection, so that the client notices the missing end
	}
}
