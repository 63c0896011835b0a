package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/scheduler"
	"skiff/server/auth/authz/bootstrap"
	"skiff/server/auth/credentials"
	"skiff/server/controllers/reconcile"
	"skiff/server/extensions/crd"
	"skiff/store"
)

// lead runs the leader's components whenever this server is the leader, until ctx ends.
//
// All writes use the context of store.Lead, which fences them: a controller that has not noticed
// the loss of leadership cannot change anything.
func (cp *controlPlane) lead(ctx context.Context) error {
	for {
		term, err := cp.state.Store.Lead(ctx)
		if err != nil {
			return nil // ctx has ended or the store is closed
		}
		err = cp.components().RunLeader(term)
		if errors.Is(err, errCAChanged) {
			continue
		}
		if term.Err() == nil && !isTransient(err) {
			return err
		}
		select {
		case <-term.Done():
		case <-time.After(time.Second):
			slog.Warn("cannot start the leader's work, retrying", "err", err)
		}
	}
}

// isTransient reports whether a retry may help, for example because this server has lost leadership
// or its majority and has not noticed yet.
func isTransient(err error) bool {
	return apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err) || apierrors.IsConflict(err) || apierrors.IsTooManyRequests(err) ||
		errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, store.ErrFenced)
}

// leader holds what one server does for the whole cluster during one term: default objects, controllers and the scheduler.
type leader struct {
	*controlPlane
	// rolesKnown is closed when the authorizer has the default roles.
	rolesKnown  chan struct{}
	scheduler   *scheduler.Scheduler
	controllers []reconcile.Controller
	usage       *crd.Usage
}

func newLeader(cp *controlPlane) *leader {
	return &leader{controlPlane: cp, rolesKnown: make(chan struct{})}
}

// bootstrapClient returns a client to which webhooks, policies and quotas do not apply.
func (l *leader) bootstrapClient() (kubernetes.Interface, error) {
	return kubernetes.NewForConfig(apiclient.AsProgram("kube-apiserver", apiclient.InProcess(l.api, l.bootstrapUser)))
}

// writeDefaults creates the default objects of a cluster.
func (l *leader) writeDefaults(ctx context.Context) error {
	clientset, err := l.bootstrapClient()
	if err != nil {
		return err
	}
	if err := bootstrap.Ensure(ctx, clientset); err != nil {
		return fmt.Errorf("write the cluster's default objects: %w", err)
	}
	if err := l.state.Token.Publish(ctx, clientset); err != nil {
		return err
	}
	l.begin()
	return nil
}

func (l *leader) followRoles(ctx context.Context) error {
	err := bootstrap.AwaitCached(ctx, l.admin, l.informers)
	if err == nil {
		close(l.rolesKnown)
	}
	return err
}

// fillCaches starts the informers. It comes last, so that those of the scheduler and the controllers are among them.
func (l *leader) fillCaches(context.Context) error {
	l.informers.start()
	return nil
}

// errCAChanged ends the leader's work so that it starts again with the new CAs.
var errCAChanged = errors.New("the cluster's CAs have changed")

// awaitCAChange returns errCAChanged if the CAs change before ctx ends.
func (l *leader) awaitCAChange(ctx context.Context) error {
	select {
	case <-l.caChanged:
		return errCAChanged
	case <-ctx.Done():
		return nil
	}
}

// expire deletes the objects whose time to live is over, such as events.
func (l *leader) expire(ctx context.Context) { l.api.Registry().Reap(ctx, slog.Default()) }

// concludeReplacement does the leader's part when all keys are replaced after a theft.
func (l *leader) concludeReplacement(ctx context.Context) {
	l.guard.Rotation.Conclude(ctx, func(ctx context.Context) error {
		client, err := l.bootstrapClient() // a webhook of the thief could refuse the requests of other users
		if err != nil {
			return err
		}
		servers, err := l.members.LeftBehind(ctx)
		for _, server := range l.state.Store.Servers(ctx) {
			servers = append(servers, server.ID)
		}
		if err = errors.Join(err, credentials.RevokeStored(ctx, client, l.state.Store, servers)); err != nil {
			return err
		}
		return l.state.Keys.Rotate(ctx, true)
	})
}

func (l *leader) makeScheduler(context.Context) error {
	clientset, err := kubernetes.NewForConfig(apiclient.AsProgram("kube-scheduler", apiclient.InProcess(l.handler(), identity.Scheduler)))
	if err != nil {
		return err
	}
	l.scheduler, err = scheduler.New(scheduler.Config{
		Client: clientset, Informers: l.informers, Recorder: schedulerEvents{l.events.NewRecorderAs(identity.Scheduler, "default-scheduler")},
		ReservedPorts: l.cfg.ReservedPorts(),
	})
	return err
}

func (l *leader) runScheduler(ctx context.Context) error {
	l.schedulerMetrics.set(l.scheduler.Collector())
	defer l.schedulerMetrics.set(nil)
	if !closes(ctx, l.rolesKnown) {
		return nil
	}
	return l.scheduler.Run(ctx)
}

// schedulerEvents adapts the server's event recorder to the scheduler.
type schedulerEvents struct{ record.EventRecorder }

// Eventf implements scheduler.Recorder.
func (s schedulerEvents) Eventf(regarding runtime.Object, eventType, reason, _, format string, args ...any) {
	s.EventRecorder.Eventf(regarding, eventType, reason, format, args...)
}
