package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/identity"
)

// loop is a running controller.
type loop struct {
	Controller
	queue      *queue
	dispatcher *dispatcher
	log        *slog.Logger
	results    results
}

func newLoop(ctx context.Context, cfg Config, c Controller, d *dispatcher) *loop {
	l := &loop{
		Controller: c, dispatcher: d, log: cfg.Logger.With("controller", c.Name),
	}
	ctx = identity.With(ctx, c.User)
	l.queue = newQueue(max(c.Workers, 1), func(key string) { l.process(ctx, key) })
	for _, s := range c.Sources {
		d.add(s, l.queue.add)
	}
	for _, r := range c.Reads {
		d.read(r)
	}
	cfg.Metrics.add(l)
	return l
}

// run waits for the informers, starts the workers, and returns when Start does.
func (l *loop) run(ctx context.Context) error {
	informers := make([]cache.SharedIndexInformer, 0, len(l.Sources)+len(l.Reads))
	for _, s := range l.Sources {
		informers = append(informers, s.Informer)
	}
	if !l.dispatcher.waitForSync(ctx, append(informers, l.Reads...)) {
		return nil
	}
	for _, k := range l.Keys {
		l.queue.add(k)
	}
	l.queue.start()
	if l.Start == nil {
		return nil
	}
	err := l.Start(identity.With(ctx, l.User), func(key string, after time.Duration) {
		if after <= 0 {
			l.queue.add(key)
			return
		}
		l.queue.addAfter(key, after)
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("controller %s: %w", l.Name, err)
	}
	return nil
}

func (l *loop) process(ctx context.Context, key string) {
	res, err := l.reconcileRecovering(ctx, key)
	l.results.count(err)
	switch {
	case ctx.Err() != nil:
	case err == nil:
		l.queue.forget(key)
		if res.RequeueAfter > 0 {
			l.queue.addAfter(key, res.RequeueAfter)
		}
	default:
		delay := l.queue.retry(key)
		level := slog.LevelWarn
		// A full quota or a policy rejects a tenant's object for as long as the tenant likes.
		if apierrors.IsForbidden(err) && delay > baseRetryDelay {
			level = slog.LevelDebug
		}
		if !isExpected(err) {
			l.log.Log(ctx, level, "reconcile failed, will retry", "key", key, "after", delay, "err", err)
		}
	}
}

// reconcileRecovering converts a panic to an error, so that one invalid object does not stop the
// other controllers.
func (l *loop) reconcileRecovering(ctx context.Context, key string) (res Result, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return l.Reconcile(ctx, key)
}

// isExpected reports whether an error is a normal consequence of a stale cache or a terminating
// namespace.
func isExpected(err error) bool {
	return apierrors.IsConflict(err) || apierrors.HasStatusCause(err, "NamespaceTerminating")
}
