// Package manifests applies the manifests in a directory to the cluster like kubectl apply, when
// the server starts and when they change. When a file is removed, it deletes the objects that were
// created from it.
//
//	list = append(list, manifests.New(manifests.Config{Dir: dataDir + "/manifests", ...}))
//
// The controller has a single key. Each reconcile compares the whole directory with the cluster, so
// missed changes and downtime do not matter.
//
//	directory ─► files ─► documents ─► items ──┐
//	                                           ├─► plan ─► record, apply, delete, update records
//	records (ConfigMaps in kube-system) ───────┘
//
// docs/manifests.md documents these rules for users:
//   - An object in two files belongs to the file whose name sorts first.
//   - A file that is invalid or being written changes nothing.
//   - A file counts as removed after it was missing for goneAfter. An object is deleted if no file
//     contains it and its annotation still names the file, but not while a file that may be meant
//     for it has errors.
//   - Errors are retried with increasing backoff and reported once.
package manifests

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/dirwatch"
	"skiff/server/reconcile"
)

// Config configures the controller.
type Config struct {
	// Dir is the directory with the manifests. It is created if it does not exist.
	Dir string
	// Server is the name of this server's node. Other servers have their own directories.
	Server  string
	Client  kubernetes.Interface
	Dynamic dynamic.Interface
	Events  record.EventRecorder
	Clock   clock.PassiveClock
	Logger  *slog.Logger
	// ExpectedGroups are API groups whose definitions are installed while the controller starts.
	ExpectedGroups []string
}

const (
	// key is the controller's only key.
	key = "manifests"
	// debounce is the delay between a change and the next reconcile, because programs often change
	// several files.
	debounce = 500 * time.Millisecond
	// goneAfter is the time after which a missing file counts as removed. It must be long enough
	// for programs that replace a file by deleting it first.
	goneAfter = 2 * time.Second
	// minRetry and maxRetry limit the delay before a retry.
	minRetry = 250 * time.Millisecond
	maxRetry = time.Minute
)

// New returns the controller.
func New(cfg Config) reconcile.Controller {
	r := &reconciler{
		Config: cfg, watch: watch, missing: map[string]time.Time{},
		reporter: reporter{log: cfg.Logger, events: cfg.Events},
	}
	return reconcile.Controller{Name: key, Reconciler: r, Keys: []string{key}, Start: r.watchDir}
}

type reconciler struct {
	Config
	// watch calls changed for each change until ctx is canceled or watching fails. Tests replace
	// it.
	watch func(ctx context.Context, dir string, changed func()) error
	// dirChanged means that the directory changed since the last reconcile.
	dirChanged atomic.Bool
	// tries is the number of consecutive reconciles that require a retry.
	tries int
	// missing contains the time since when recorded files have been missing.
	missing  map[string]time.Time
	reporter reporter
	// published is the text in the ConfigMap of problems, nil if that is unknown.
	published *string
}

func (r *reconciler) records() records {
	return records{client: r.Client.CoreV1().ConfigMaps(metav1.NamespaceSystem), server: r.Server}
}

// Reconcile implements reconcile.Reconciler. It handles retries and logging itself, so that an
// error in a file is reported only once.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	if r.dirChanged.Swap(false) {
		r.tries = 0
	}
	p := &syncState{reconciler: r, counts: map[string]*count{}}
	err := p.run(ctx)
	if err == nil {
		err = r.publishProblems(ctx, summarize(p.problems))
	}
	if err != nil {
		p.problem(problem{text: err.Error(), retry: true})
	}
	if ctx.Err() != nil {
		return reconcile.Result{}, nil
	}
	p.log()
	r.reporter.report(p.problems, p.eventObject)
	result := reconcile.Result{RequeueAfter: p.wait}
	if !slices.ContainsFunc(p.problems, func(p problem) bool { return p.retry }) {
		r.tries = 0
		return result, nil
	}
	retry := maxRetry
	if r.tries < 16 {
		retry = min(minRetry<<r.tries, maxRetry)
	}
	r.tries++
	if p.wait == 0 || retry < p.wait {
		result.RequeueAfter = retry
	}
	return result, nil
}

// watchDir triggers a reconcile when the directory changes. If the directory cannot be watched,
// it triggers one every maxRetry.
func (r *reconciler) watchDir(ctx context.Context, enqueue reconcile.Enqueue) error {
	warned := false
	changed := func() {
		if warned {
			r.Logger.Info("watching the manifests directory again", "directory", r.Dir)
		}
		warned = false
		r.dirChanged.Store(true)
		enqueue(key, debounce)
	}
	for {
		err := r.makeDir(ctx)
		if err == nil {
			err = r.watch(ctx, r.Dir, changed)
		}
		if ctx.Err() != nil {
			return nil
		}
		enqueue(key, debounce)
		if errors.Is(err, dirwatch.ErrGone) {
			continue // recreate the directory, or report that it is missing
		}
		if !warned && !errors.Is(err, errDirMissing) { // Reconcile reports this
			r.Logger.Warn("cannot watch the manifests directory, reading it every minute", "directory", r.Dir, "err", err)
		}
		warned = true
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(maxRetry):
		}
	}
}

// makeDir creates the directory. It returns errDirMissing if manifests from this directory
// were already applied.
func (r *reconciler) makeDir(ctx context.Context) error {
	_, err := os.Stat(r.Dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	all, err := r.records().load(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(rec *fileRecord) bool { return rec.server == r.Server }) {
		return errDirMissing
	}
	return os.MkdirAll(r.Dir, 0o700) // manifests may contain secrets
}

// watch implements reconciler.watch with inotify.
func watch(ctx context.Context, dir string, changed func()) error {
	w, err := dirwatch.New(dir, dirwatch.Written|dirwatch.Removed|dirwatch.Created)
	if err != nil {
		return err
	}
	defer w.Close()
	stop := context.AfterFunc(ctx, func() { w.Close() })
	defer stop()
	for changed(); ; { // include earlier changes
		names, err := w.Next()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(names, isRelevant) {
			changed()
		}
	}
}

// isRelevant reports whether a change of this file may affect the manifests. Kubernetes volumes
// update all files at once by replacing the symbolic link "..data".
func isRelevant(name string) bool {
	return name == "" || filepath.Base(name) == "..data" || isManifest(name)
}
