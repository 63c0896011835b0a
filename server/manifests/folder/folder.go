// Package folder carries the changes in a server's folders manifests and static to the cluster's set of
// files. It runs on every server.
//
//	f := folder.New(folder.Config{DataDir: dir, Set: set, ...})
//	go f.Run(ctx)
//
// A copy is never compared with the cluster's version to find the newer one, because no clock can be
// trusted with that. It is compared with what this server saw last time, and only a difference is an order:
//
//	folders ─► scan ──┐
//	                  ├─► changed, new, moved, removed ─► the set, then the memory
//	memory (on disk) ─┘
//
// A server without a memory only adds files of which the cluster has never heard. No file is ever written
// into the folders.
//
// A subfolder with a Compose file counts as one file, whose sum is that of the files that it is converted from. Nothing
// else in it is looked at.
package folder

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/files/dirwatch"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
	"skiff/store"
)

// Config configures a Folder.
type Config struct {
	DataDir string
	// Cluster is the cluster's permanent identifier, and Server this server's name.
	Cluster, Server string
	Set             fileset.Set
	// SkipManifests leaves out the folder manifests.
	SkipManifests bool
	// Objects returns the names of the objects in a manifest, or why it is invalid.
	Objects func(manifest []byte) ([]string, error)
	// Applied returns the files that an earlier version of Skiff has applied, each with the server that it was on.
	Applied func(context.Context) (map[string]string, error)
	// Applications converts Compose files, and Try returns an error if the API server would reject their objects.
	Applications *application.Converter
	Try          func(ctx context.Context, name string, objects []byte) error
	Logger       *slog.Logger
	// Watch replaces inotify in tests. The channel is ready after the first change in one of the directories.
	Watch func(dirs []string) (changed <-chan struct{}, stop func(), err error)
}

const (
	// debounce is the delay between a change and the next scan, because programs often change several files.
	debounce = 500 * time.Millisecond
	// goneAfter is the time for which no further file must disappear before the missing ones count as removed.
	// It is long enough for tools that empty a folder file by file.
	goneAfter = 10 * time.Second
	// pollInterval is the time between scans while there may be changes that inotify does not report.
	pollInterval = 15 * time.Second
	minRetry     = 250 * time.Millisecond
)

// Folder watches the folders of a server. It is safe for concurrent use.
type Folder struct {
	cfg Config

	mu sync.Mutex
	// saved is the memory on the disk.
	memory, saved memory
	// scanned is the last scan, and synced the last one that the cluster knows completely.
	scanned, synced *scan
	// inTouch means that the last pass has succeeded, and settled that nothing is to be done until the folders change.
	inTouch, settled bool
	// written has the stamps that the remembered files had when this process saw them.
	written map[string]stamp
	// missing contains the files that disappeared at lostAt, or before.
	missing map[string]bool
	lostAt  time.Time
	// conversions are those of the applications that are not stored, and arrived the new folders of the last pass.
	conversions map[string]conversion
	arrived     map[string]arrival
	// logged contains the warnings of the last pass.
	logged map[fileset.Problem]bool
}

// New returns a Folder. Whatever changes in the folders from now on is somebody's order.
func New(cfg Config) *Folder {
	if cfg.Watch == nil {
		cfg.Watch = watch
	}
	f, owner := &Folder{cfg: cfg, written: map[string]stamp{}, conversions: map[string]conversion{}}, cfg.Cluster+"/"+cfg.Server
	m, ok := loadMemory(cfg.DataDir, owner)
	if ok {
		f.memory, f.saved = m, m.clone()
	}
	f.makeRoots()
	if !ok {
		f.scanned = scanFolders(cfg.DataDir, memory{Apps: m.Apps}, nil)
		f.memory = newMemory(f.scanned, true)
	}
	f.memory.Owner = owner
	return f
}

// makeRoots creates the folders, unless they have had files: then a disk may be missing.
func (f *Folder) makeRoots() {
	for _, root := range roots {
		used := slices.ContainsFunc(slices.Collect(maps.Keys(f.memory.Files)), func(name string) bool { return strings.HasPrefix(name, root+"/") })
		if !used && (root != datadir.ManifestsDir || !f.cfg.SkipManifests) {
			_ = os.Mkdir(filepath.Join(f.cfg.DataDir, root), 0o700) // only users need it; manifests may contain secrets
		}
	}
}

// Run syncs the folders whenever they change, until ctx ends.
func (f *Folder) Run(ctx context.Context) {
	for retry, failure := minRetry, ""; ctx.Err() == nil; {
		dirs, _ := f.watched()
		changed, stop, unwatched := f.cfg.Watch(dirs)
		wait, err := f.sync(ctx)
		now, poll := f.watched()
		if err != nil {
			if !isTransient(err) && err.Error() != failure && ctx.Err() == nil {
				f.cfg.Logger.Warn("cannot store the files of this server, retrying", "err", err)
			}
			wait, retry, failure = retry, min(2*retry, pollInterval), err.Error()
		} else {
			retry, failure = minRetry, ""
		}
		if wait == 0 && (poll || unwatched != nil) {
			wait = pollInterval
		}
		if slices.Equal(dirs, now) && sleep(ctx, wait, changed) {
			sleep(ctx, debounce, nil)
		}
		stop()
	}
}

func isTransient(err error) bool {
	_, conflict := errors.AsType[*store.ConflictError](err)
	return conflict || errors.Is(err, fileset.ErrChanged) || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome)
}

// sleep waits for d, without a limit if it is 0. It reports whether changed has ended the wait.
func sleep(ctx context.Context, d time.Duration, changed <-chan struct{}) bool {
	var over <-chan time.Time
	if d > 0 {
		over = time.After(d)
	}
	select {
	case <-changed:
		return true
	case <-over:
	case <-ctx.Done():
	}
	return false
}

// watched returns the directories to watch, and whether that is not enough: inotify reports neither mounts,
// nor changes of the links on the way to a link's target.
func (f *Folder) watched() (dirs []string, poll bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.scanned
	if s == nil {
		return nil, true
	}
	poll = s.links || len(s.broken) > 0 || len(f.missing) > 0
	for _, root := range roots {
		_, exists := s.dirs[root]
		poll = poll || !exists && !f.ignores(root+"/", s)
	}
	return slices.Sorted(maps.Keys(s.watch)), poll
}

func (f *Folder) ignores(name string, s *scan) bool {
	return f.cfg.SkipManifests && isManifest(name) || s.skips(name) || s.isData(name)
}

// Sync stores the changes in the folders now, so that a reader of the set does not miss a file that was just copied.
func (f *Folder) Sync(ctx context.Context) error {
	_, err := f.sync(ctx)
	return err
}

// sync returns the time after which it must be called again, 0 for never.
func (f *Folder) sync(ctx context.Context) (time.Duration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.syncWith(ctx, &pass{Folder: f})
}

func (f *Folder) rescan() { f.scanned = scanFolders(f.cfg.DataDir, f.memory, f.scanned) }

func (f *Folder) syncWith(ctx context.Context, p *pass) (time.Duration, error) {
	f.makeRoots()
	f.rescan()
	if f.settled && f.scanned.equal(f.synced) {
		return 0, nil
	}
	p.scan, p.arriving = f.scanned, map[string]arrival{}
	err := p.run(ctx)
	if !f.memory.equal(f.saved) {
		if failed := f.memory.save(f.cfg.DataDir); failed != nil {
			err = errors.Join(err, failed)
		} else {
			f.saved = f.memory.clone()
		}
	}
	f.inTouch, f.settled = err == nil, err == nil && p.wait == 0
	return p.wait, err
}

// watch implements Config.Watch with inotify. After an error, it still watches as many directories as it can.
func watch(dirs []string) (changed <-chan struct{}, stop func(), err error) {
	var w *dirwatch.Watch
	for _, dir := range dirs {
		var failed error
		if w == nil {
			w, failed = dirwatch.New(dir, dirwatch.Written|dirwatch.Removed|dirwatch.Created)
		} else {
			failed = w.Add(dir)
		}
		err = errors.Join(err, failed)
	}
	if w == nil {
		return nil, func() {}, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = w.Next() // an error is a change too, or the end
	}()
	return done, func() { w.Close(); <-done }, err
}
