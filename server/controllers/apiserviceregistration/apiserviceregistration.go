// Package apiserviceregistration maintains an APIService for each API group version that the API
// server serves itself: built-in ones, and those of custom resources. It leaves APIServices alone
// that somebody else has created.
package apiserviceregistration

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
)

const (
	key = "apiservices"
	// concurrentWrites lets the APIServices of a new cluster share a few syncs of the disk.
	concurrentWrites = 32
)

// Config configures the controller.
type Config struct {
	// Label marks the APIServices that the controller owns, with the value "true" or "onstart".
	Label string
	// Wanted returns all APIServices that should exist.
	Wanted func(context.Context) ([]*apiregistrationv1.APIService, error)
	// Changed, if not nil, receives a value when the result of Wanted may have changed.
	Changed <-chan struct{}
}

// New returns the controller. It has a single key.
func New(client *apiservices.Client, cfg Config) reconcile.Controller {
	return reconcile.Controller{
		Name: "apiservice-registration", Reconciler: &reconciler{Config: cfg, client: client}, Keys: []string{key},
		Sources: []reconcile.Source{{Informer: client.Informer, Keys: func(_, _ any, enqueue func(string)) { enqueue(key) }}},
		Start:   reconcile.OnSignal(cfg.Changed, key),
	}
}

type reconciler struct {
	Config
	client *apiservices.Client
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	wanted, err := r.Wanted(ctx)
	if err != nil {
		return reconcile.Result{}, err
	}
	existing, err := r.client.Lister.List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	missing := make(map[string]*apiregistrationv1.APIService, len(wanted))
	for _, want := range wanted {
		missing[want.Name] = want
	}
	var writes errgroup.Group
	writes.SetLimit(concurrentWrites)
	for _, have := range existing {
		want := missing[have.Name]
		delete(missing, have.Name)
		switch managed := have.Labels[r.Label]; {
		case managed != "true" && managed != "onstart", have.DeletionTimestamp != nil:
		case want == nil:
			writes.Go(func() error { return r.delete(ctx, have) })
		case !equality.Semantic.DeepEqual(have.Spec, want.Spec):
			writes.Go(func() error { return r.update(ctx, have, want) })
		}
	}
	for _, want := range missing {
		writes.Go(func() error { return r.create(ctx, want) })
	}
	return reconcile.Result{}, writes.Wait()
}

func (r *reconciler) create(ctx context.Context, want *apiregistrationv1.APIService) error {
	// If it exists, the cache is stale, and its update triggers another reconcile.
	if _, err := r.client.Create(ctx, want, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create APIService %s: %w", want.Name, err)
	}
	return nil
}

func (r *reconciler) update(ctx context.Context, have, want *apiregistrationv1.APIService) error {
	update := have.DeepCopy()
	update.Spec = want.Spec
	if _, err := r.client.Update(ctx, update, metav1.UpdateOptions{}); reconcile.IgnoreNotFound(err) != nil {
		return fmt.Errorf("update APIService %s: %w", have.Name, err)
	}
	return nil
}

func (r *reconciler) delete(ctx context.Context, have *apiregistrationv1.APIService) error {
	// Somebody may just have taken it over by removing the label.
	unchanged := &metav1.Preconditions{UID: &have.UID, ResourceVersion: &have.ResourceVersion}
	if err := r.client.Delete(ctx, have.Name, metav1.DeleteOptions{Preconditions: unchanged}); reconcile.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete APIService %s: %w", have.Name, err)
	}
	return nil
}
