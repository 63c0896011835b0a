package csi

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/chans"
)

const (
	// unstageRetry is the delay before a volume is unstaged again after an error. It doubles with each further failure.
	unstageRetry    = 500 * time.Millisecond
	maxUnstageRetry = 2 * time.Minute
	// maxUnstaging limits the volumes that are unstaged at the same time, because a driver may not answer.
	maxUnstaging = 16
)

// Run unstages the volumes that are still staged although no pod on the node uses them, until ctx is canceled. Their
// drivers have refused to do that when the last pod ended, or the node's process was stopped.
func (p *Plugin) Run(ctx context.Context) {
	delay := unstageRetry
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.unused:
			delay = unstageRetry
			timer.Reset(delay)
		case <-timer.C:
			if p.unstageUnused(ctx) {
				continue
			}
			delay = min(2*delay, maxUnstageRetry)
			timer.Reset(delay)
		}
	}
}

// retryUnstaging makes Run look for volumes.
func (p *Plugin) retryUnstaging() {
	chans.Notify(p.unused)
}

// unstageUnused unstages the volumes that no pod uses. It reports whether that has succeeded, except for those without
// a driver, which have to wait until it registers.
func (p *Plugin) unstageUnused(ctx context.Context) bool {
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(maxUnstaging)
	p.eachStaged(func(at paths, r *record) {
		if _, err := p.find(r.Driver); err != nil {
			return
		}
		g.Go(func() error {
			if err := p.unstageIfUnused(ctx, at, r); err != nil {
				failed.Store(true)
			}
			return nil
		})
	})
	_ = g.Wait() // has no errors
	return !failed.Load()
}

func (p *Plugin) unstageIfUnused(ctx context.Context, at paths, r *record) error {
	unlock, err := p.locks.Lock(ctx, string(r.volume()))
	if err != nil {
		return err
	}
	defer unlock()
	if used, err := p.isUsedBesides("", r); err != nil || used {
		return err
	}
	return p.leave(ctx, r.volume(), at)
}

// leave unstages a volume that no pod on the node uses any more, and allows the server to detach it. The caller holds
// the volume's lock.
func (p *Plugin) leave(ctx context.Context, name corev1.UniqueVolumeName, at paths) error {
	if err := p.unstage(ctx, at); err != nil {
		return err
	}
	if p.inUse.Remove(name) {
		p.cfg.InUseChanged()
	}
	return nil
}

// eachStaged calls fn with the paths and records of all volumes that are staged, or may be.
func (p *Plugin) eachStaged(fn func(at paths, r *record)) {
	root := os.DirFS(p.stagingRoot())
	for pattern, block := range map[string]bool{"*/*/" + recordName: false, devicesDir + "/*/data/" + recordName: true} {
		found, _ := fs.Glob(root, pattern) // fails only if the pattern is invalid
		for _, file := range found {
			if r, err := readRecord(filepath.Join(p.stagingRoot(), path.Dir(file))); err == nil && r != nil {
				fn(p.stagedAt(r, block), r)
			}
		}
	}
}
