// Package tokencleaner deletes expired join tokens.
package tokencleaner

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/cluster/join"
	"skiff/server/controllers/reconcile"
)

// New returns the controller. Its keys are those of Secrets. It watches only join tokens, so that
// other Secrets are not kept in memory.
func New(client kubernetes.Interface, clk clock.PassiveClock) reconcile.Controller {
	own := informers.New(client, informers.Options{Namespace: join.Namespace, FieldSelector: "type=" + string(join.SecretType)}).Secrets().Informer()
	r := &reconciler{client: client, clock: clk, secrets: corelisters.NewSecretLister(own.GetIndexer())}
	return reconcile.Controller{
		Name: "token-cleaner", Reconciler: r,
		Sources:      []reconcile.Source{reconcile.For(own)},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

type reconciler struct {
	client  kubernetes.Interface
	clock   clock.PassiveClock
	secrets corelisters.SecretLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	s, err := r.secrets.Secrets(namespace).Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	at, err := join.Expiration(s)
	if err != nil || at.IsZero() {
		return reconcile.Result{}, nil //nolint:nilerr // who shows it is refused, and the log says why
	}
	if left := at.Sub(r.clock.Now()); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	// Delete only this version, because the expiration may have been extended in the meantime.
	err = r.client.CoreV1().Secrets(namespace).Delete(ctx, name, metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &s.UID, ResourceVersion: &s.ResourceVersion},
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return reconcile.Result{}, fmt.Errorf("remove expired join token %s: %w", key, err)
	}
	return reconcile.Result{}, nil
}
