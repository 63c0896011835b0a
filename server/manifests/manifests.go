// Package manifests applies the cluster's manifests like kubectl apply, and prunes the objects that are no
// longer in them. It also serves the stored files to administrators and to Helm.
//
//	each server:  folders ─► folder.Folder ─► fileset.Set (in the store)
//	the leader:   fileset.Set ─► documents ─► items ──┐
//	                                                  ├─► plan ─► record, apply, prune, update records
//	              records (in the store) ─────────────┘
//
// The controller reads nothing from a disk, so it does not matter which server leads. It has a single key: each
// reconcile compares all files with the cluster, so missed changes and downtime do not matter.
//
// docs/guides/manifests.md documents these rules for users:
//   - An object in two files belongs to the file that comes first.
//   - An object is pruned if no file contains it and it was created from one, but not while a file that may be
//     meant for it has errors, and not if that would destroy data (package prune).
//   - Errors are retried with increasing backoff and reported once.
package manifests

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/record"

	"skiff/server/controllers/reconcile"
)

// Config configures the controller.
type Config struct {
	*Cluster
	Events record.EventRecorder
	Logger *slog.Logger
	// ExpectedGroups are API groups whose definitions are installed while the controller starts.
	ExpectedGroups []string
}

const (
	// key is the controller's only key.
	key = "manifests"
	// debounce is the delay between a change and the next reconcile, because a server often stores several files.
	debounce = 250 * time.Millisecond
	// minRetry and maxRetry limit the delay before a retry.
	minRetry = 250 * time.Millisecond
	maxRetry = time.Minute
)

// New returns the controller.
func New(cfg Config) reconcile.Controller {
	r := &reconciler{Config: cfg, reporter: reporter{log: cfg.Logger, events: cfg.Events}}
	return reconcile.Controller{Name: key, Reconciler: r, Start: r.watch}
}

type reconciler struct {
	Config
	// changed means that the files changed since the last reconcile.
	changed atomic.Bool
	// tries is the number of consecutive reconciles that require a retry.
	tries    int
	reporter reporter
}

func (r *reconciler) watch(ctx context.Context, enqueue reconcile.Enqueue) error {
	r.Set.Watch(ctx, func() {
		r.changed.Store(true)
		enqueue(key, debounce)
	})
	return nil
}

// Reconcile implements reconcile.Reconciler. It handles retries and logging itself, so that an
// error in a file is reported only once.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	if r.changed.Swap(false) {
		r.tries = 0
	}
	p := &syncState{reconciler: r, counts: map[string]*count{}}
	err := p.run(ctx)
	if err == nil {
		err = p.publishProblems(ctx)
	}
	if err != nil {
		p.problem(problem{text: err.Error(), retry: true})
	}
	if ctx.Err() != nil {
		return reconcile.Result{}, nil
	}
	p.log()
	r.reporter.report(p.problems)
	if !slices.ContainsFunc(p.problems, func(p problem) bool { return p.retry }) {
		r.tries = 0
		return reconcile.Result{}, nil
	}
	r.tries++
	return reconcile.Result{RequeueAfter: min(minRetry<<min(r.tries-1, 16), maxRetry)}, nil
}
