package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/time/rate"

	"skiff/internal/host/freezer"
	"skiff/internal/programs/backup/archiver"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/restic"
)

// A pass that takes longer than longPass is repeated up to maxPasses times, so that little is left for the one in which pods are frozen.
const longPass, maxPasses = 10 * time.Second, 3

type backup struct {
	*job
	backupjob.Result
	w        *restic.Writer
	archiver *archiver.Archiver
	limiter  *rate.Limiter
	// base and totals are the result of the last pass.
	base   archiver.Base
	totals archiver.Totals
}

func (j *job) backup(ctx context.Context, w *restic.Writer) (backupjob.Result, error) {
	polynomial, err := j.repo.Polynomial(ctx)
	if err != nil {
		return backupjob.Result{}, err
	}
	b := &backup{job: j, w: w, archiver: archiver.New(w, polynomial), limiter: rate.NewLimiter(rate.Inf, 2<<20), base: archiver.Base{Tree: j.Tree, Settled: j.Settled}}
	b.archiver.Reading = b.limiter.WaitN
	b.archiver.Progress = func(t archiver.Totals) {
		j.files.Store(t.Files)
		j.bytes.Store(t.Bytes)
	}
	b.yield(true)
	if j.stream == nil {
		err = b.directory(ctx)
	} else if b.base.Tree, b.totals, err = b.archiver.Stream(ctx, j.stream); err == nil {
		_, err = j.ask(backupjob.Resume)
		b.Consistency = backupjob.Idle
	}
	if err == nil {
		err = w.Flush()
	}
	b.Result.Tree = b.base.Tree
	b.Summary = restic.Summary{Start: b.base.Settled, End: time.Now(), Files: b.totals.Files, Bytes: b.totals.Bytes, Added: w.Added()}
	return b.Result, err
}

// yield applies the job's limits, or lifts them while the application waits.
func (b *backup) yield(yes bool) {
	setPriority(yes && b.Background)
	if b.limiter.SetLimit(rate.Inf); yes && b.Bandwidth > 0 {
		b.limiter.SetLimit(rate.Limit(b.Bandwidth))
	}
}

func (b *backup) directory(ctx context.Context) error {
	single := !b.Job.Hooks && b.MaxFreeze == 0
	for n, previous := 1, time.Duration(math.MaxInt64); ; n++ {
		began := time.Now()
		if err := b.pass(ctx); err != nil {
			return err
		}
		took := time.Since(began)
		if single || b.Consistency == backupjob.Idle || took < longPass || took > previous/2 || n == maxPasses {
			break
		}
		previous = took
	}
	if single || b.Consistency == backupjob.Idle && !b.Job.Hooks {
		return nil
	}
	pods, err := b.ask(backupjob.Quiesce)
	if err != nil {
		return err
	}
	if b.Result.Hooks = pods.Hooks; pods.Hooks || b.Consistency != backupjob.Idle {
		if err := b.lastPass(ctx, pods.Cgroups); err != nil {
			return err
		}
	}
	if _, err := b.ask(backupjob.Resume); err != nil {
		return err
	}
	b.base.Tree, b.totals, err = b.archiver.Complete(ctx, b.base.Tree)
	return err
}

// pass makes a pass while pods may run. If it finds everything as the one before did, that is the state in between.
func (b *backup) pass(ctx context.Context) error {
	settled, err := archiver.Settle(b.Dir)
	if err != nil {
		return err
	}
	tree, totals, err := b.archiver.Pass(ctx, b.Dir, b.base)
	if err != nil {
		return err
	}
	if b.Consistency = backupjob.Live; totals.Changed == 0 && tree == b.base.Tree {
		b.Consistency, settled = backupjob.Idle, b.base.Settled
	}
	b.base, b.totals = archiver.Base{Tree: tree, Settled: settled}, totals
	return b.w.Flush()
}

// lastPass makes a pass while the pods are frozen. If that takes too long, they are thawed, and it goes on.
func (b *backup) lastPass(ctx context.Context, pods []freezer.Cgroup) error {
	settled, err := archiver.Settle(b.Dir)
	if err != nil {
		return err
	}
	b.Consistency = backupjob.Frozen
	if archiver.HasReflinks(b.TempDir) {
		b.Consistency, b.archiver.CloneDir = backupjob.Reflink, b.TempDir
	}
	thaw := b.freeze(ctx, pods)
	tree, totals, err := b.archiver.Pass(ctx, b.Dir, b.base)
	switch failed := thaw(); {
	case len(pods) == 0 || failed != nil && totals.Changed == 0 && tree == b.base.Tree:
		b.Consistency = backupjob.Idle
	case failed != nil:
		b.Consistency, b.Warning = backupjob.Live, failed.Error()
	}
	b.base = archiver.Base{Tree: tree, Settled: settled}
	return err
}

// freeze freezes pods for at most MaxFreeze. thaw returns an error unless they were frozen until it was called.
func (b *backup) freeze(ctx context.Context, pods []freezer.Cgroup) (thaw func() error) {
	if b.MaxFreeze == 0 || len(pods) == 0 {
		return func() error { return errors.New("freezing is turned off") }
	}
	b.yield(false)
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, b.MaxFreeze, fmt.Errorf("the files that keep changing could not be read within %s", b.MaxFreeze))
	var failed error
	for _, pod := range pods {
		if err := pod.Freeze(ctx); err != nil && failed == nil {
			failed = fmt.Errorf("a pod could not be frozen: %w", err)
			cancel()
		}
	}
	thawed := make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(thawed)
		for _, pod := range pods {
			pod.Thaw()
		}
		b.Paused = time.Since(began)
		b.yield(true)
	})
	return func() error {
		err := cmp.Or(failed, context.Cause(ctx))
		cancel()
		<-thawed
		return err
	}
}
