// Package volumerepo manages the restic repositories of volumes and imported images on a server. Below backup-to are:
//
//	volumes/NAMESPACE_CLAIM_VOLUME_GENERATION.restic/
//	images/NODE_GENERATION.restic/
//
// The key of each follows from its name and the cluster's secret, and the passphrase of backups opens it as well. A node
// gets that key, and the right to read and to add data, for one job. Only servers add snapshots, and remove anything.
//
// A cluster has a new generation after a restore, when the original may still run, and after a theft of its keys. It
// reads the repositories of other generations, but never changes them.
package volumerepo

import (
	"cmp"
	"context"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/internal/host/memory"
	"skiff/internal/pki"
	"skiff/internal/printable"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/restic"
	"skiff/server/backup"
)

// Service opens repositories. It is safe for concurrent use.
type Service struct {
	*backup.Server
	// Program returns the path of skiff-backup.
	Program func() (string, error)
	Quotas  corelisters.ResourceQuotaLister
}

func (s *Service) secret(purpose string) (string, error) {
	return pki.Secret(datadir.PKI(s.DataDir), "volumes "+purpose)
}

// secrets returns those that this cluster gives to the repository with a name.
func (s *Service) secrets(name string) (restic.Secrets, error) {
	key, err := s.secret("key " + name)
	signer, failed := s.secret("signer " + name)
	sum := sha512.Sum512([]byte(key))
	return restic.Secrets{Key: restic.KeyFrom(sum[:]), Name: name, Signer: []byte(signer)}, cmp.Or(err, failed)
}

// Generation returns the cluster's generation.
func (s *Service) Generation() (string, error) {
	secret, err := s.secret("generation " + s.Store.Cluster())
	return restic.Hash([]byte(secret)).Short(), err
}

// Suffix returns how the names of a generation's repositories end.
func Suffix(generation string) string { return "_" + generation + ".restic" }

// The directories of the repositories.
const Volumes, Images = "volumes/", "images/"

// Repository is an open repository.
type Repository struct {
	*restic.Repository
	// Source says where it is.
	Source volumedata.Source
	// Limit is the size in bytes beyond which nodes cannot add to it, 0 for none.
	Limit   int64
	service *Service
}

// locate returns a repository that may not exist, with the key that this cluster would give it.
func (s *Service) locate(ctx context.Context, at volumedata.Source) (r *Repository, t backup.Target, err error) {
	r = &Repository{Repository: &restic.Repository{}, Source: at, service: s}
	if at.Place.Node != "" {
		r.Store = s.Nodes.Store(at.Place)
		r.Secrets, err = s.secrets(path.Join(string(at.Place.Area), at.Place.Node, at.Place.Name))
		return r, t, err
	}
	targets, err := s.Targets(ctx)
	if err != nil {
		return nil, t, err
	}
	t.Location = at.Target
	if i := slices.IndexFunc(targets, func(t backup.Target) bool { return t.Location == at.Target }); i >= 0 {
		t = targets[i]
	}
	files, err := s.Server.Open(t)
	if err != nil {
		return nil, t, err
	}
	r.Store = objectstore.Sub(files, at.Repository)
	r.Secrets, err = s.secrets(at.Repository)
	return r, t, err
}

// Open opens a repository for reading. passphrases are tried besides those that the server knows.
func (s *Service) Open(ctx context.Context, at volumedata.Source, passphrases ...string) (*Repository, error) {
	r, t, err := s.locate(ctx, at)
	if err != nil {
		return nil, err
	}
	wrapping, err := s.secrets("sealed")
	if err != nil {
		return nil, err
	}
	sealed, _ := base64.StdEncoding.DecodeString(at.SealedKey) // then it does not open
	if plain, err := wrapping.Open(sealed); err == nil {
		return r, json.Unmarshal(plain, &r.Secrets)
	}
	if _, err = r.Polynomial(ctx); !errors.Is(err, restic.ErrDamaged) && !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	cost := backup.WorkFactor
	if at.Place.Node != "" {
		cost = backup.RandomWorkFactor
	}
	key, failed := restic.FindSecrets(ctx, r.Store, cost, append(passphrases, s.Passphrases(t)...)...)
	if failed == nil && key.Name != r.Name {
		return nil, fmt.Errorf("%s has the key of another repository, %q: give it that name again", r.Store.URL(""), key.Name)
	}
	if failed != nil && errors.Is(err, fs.ErrNotExist) {
		return r, nil // it has no snapshots either, or the key fits
	}
	if failed != nil {
		return nil, fmt.Errorf("%s: %w", r.Store.URL(""), failed)
	}
	plain, err := json.Marshal(key)
	r.Secrets, r.Source.SealedKey = key, base64.StdEncoding.EncodeToString(wrapping.Seal(nil, plain))
	return r, err
}

// Create opens a repository of this generation for writing. It creates or repairs the files that do not depend on the data.
func (s *Service) Create(ctx context.Context, at volumedata.Source) (*Repository, error) {
	r, t, err := s.locate(ctx, at)
	if err != nil {
		return nil, err
	}
	_, err = r.Polynomial(ctx)
	if errors.Is(err, restic.ErrDamaged) && at.Place.Node != "" { // those on nodes outlast generations
		if r, err = s.Open(ctx, at); err != nil {
			return nil, err
		}
		_, err = r.Polynomial(ctx)
	}
	if errors.Is(err, restic.ErrDamaged) || errors.Is(err, fs.ErrNotExist) {
		err = r.Init(ctx)
	}
	passphrase, cost, failed := s.PassphraseOf(t)
	label, unlabeled := s.secret("passphrase " + passphrase)
	if err := cmp.Or(err, failed, unlabeled); err != nil {
		return nil, err
	}
	return r, r.SetPassphrase(ctx, passphrase, label, cost)
}

// Locked is that of restic.Repository.
func (r *Repository) Locked(ctx context.Context, exclusive bool, do func(*Repository) error) error {
	return r.Repository.Locked(ctx, exclusive, func(locked *restic.Repository) error { return do(&Repository{locked, r.Source, r.Limit, r.service}) })
}

// Latest returns the last snapshot, a zero one if there is none.
func (r *Repository) Latest(ctx context.Context) (restic.Snapshot, error) {
	list, _, err := r.Snapshots(ctx)
	if len(list) == 0 || list[len(list)-1].Number() == 0 {
		return restic.Snapshot{}, err
	}
	return list[len(list)-1], nil
}

// RunOn runs a job on a node. progress may be nil.
func (r *Repository) RunOn(ctx context.Context, node string, job volumedata.JobRequest, progress func(backupjob.Progress)) (backupjob.Result, error) {
	defer memory.ReleaseAfterWork()
	job.Key = r.Key
	access := &nodeAccess{Store: r.Store}
	if job.Operation == backupjob.Backup {
		if err := access.allow(ctx, r.Limit); err != nil {
			return backupjob.Result{}, err
		}
	}
	result, err := r.service.Nodes.Run(ctx, node, job, access, progress)
	return sanitized(result), err
}

// sanitized bounds what a node has said, which goes into objects and snapshots.
func sanitized(r backupjob.Result) backupjob.Result {
	r.Warning = printable.Text(fmt.Sprintf("%.200s", r.Warning))
	if !slices.Contains([]backupjob.Consistency{backupjob.Idle, backupjob.Reflink, backupjob.Frozen}, r.Consistency) {
		r.Consistency = backupjob.Live
	}
	for _, t := range []*time.Time{&r.Summary.Start, &r.Summary.End} {
		if _, err := t.UTC().MarshalJSON(); err != nil {
			*t = time.Time{}
		}
	}
	return r
}

// Run runs a job on this server. It copies the job's stream to out, which may be nil.
func (r *Repository) Run(ctx context.Context, job backupjob.Job, out io.Writer) (backupjob.Result, error) {
	defer memory.ReleaseAfterWork()
	program, err := r.service.Program()
	if err != nil {
		return backupjob.Result{}, err
	}
	job.Key = r.Key
	p := backupjob.Process{Program: program, Job: job, TempDir: r.service.DataDir, MaxMemory: backupjob.MaxMemory(memory.Total())}
	var copier errgroup.Group
	if out != nil {
		var stream *os.File
		if stream, p.Stream, err = os.Pipe(); err != nil {
			return backupjob.Result{}, err
		}
		copier.Go(func() error {
			defer stream.Close()
			_, err := io.Copy(out, stream)
			return err
		})
	}
	result, err := p.Serve(ctx, r.Store)
	return result, cmp.Or(copier.Wait(), err)
}

// Capture has a node add the data for a snapshot that follows previous, and returns that without storing it.
func (r *Repository) Capture(ctx context.Context, node string, job volumedata.JobRequest, previous restic.Snapshot, progress func(backupjob.Progress)) (restic.Snapshot, backupjob.Result, error) {
	began := time.Now()
	job.Operation, job.Tree, job.Settled = backupjob.Backup, previous.Tree, previous.Summary.Start
	result, err := r.RunOn(ctx, node, job, progress)
	if job.Unused {
		result.Consistency = backupjob.Idle
	}
	// The state is that of the last pass. The node's clock only tells how long ago that began.
	at := time.Now().Add(-min(max(result.Summary.End.Sub(result.Summary.Start), 0), time.Since(began)))
	tags := []string{"consistency=" + string(result.Consistency), fmt.Sprint("hooks=", result.Hooks)}
	return restic.Snapshot{Time: at, Tree: result.Tree, Summary: result.Summary, Tags: tags}, result, err
}

// Trees returns those of snapshots.
func Trees(list []restic.Snapshot) (trees []restic.ID) {
	for _, s := range list {
		trees = append(trees, s.Tree)
	}
	return trees
}

// CheckConsistent returns an error if a job has asked for a state that the volume has had, and may have got another one.
func CheckConsistent(job volumedata.JobRequest, r backupjob.Result) error {
	if r.Consistency == backupjob.Live && job.MaxFreeze > 0 {
		return fmt.Errorf("the copy would not be consistent, because %s: raise the annotation %smax-freeze, or use XFS or Btrfs", r.Warning, volumedata.Prefix)
	}
	return nil
}
