// Package serviceaccount maintains the ServiceAccount "default" in each namespace.
package serviceaccount

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

const name = "default"

// New returns the controller. Its keys are namespace names.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	ns, sa := f.Namespaces(), f.ServiceAccounts()
	r := &reconciler{client: client, namespaces: ns.Lister(), accounts: sa.Lister()}
	return reconcile.Controller{
		Name: "serviceaccount", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.For(ns.Informer()),
			reconcile.Watch(sa.Informer(), func(old, new *corev1.ServiceAccount, enqueue func(string)) {
				if new == nil && old.Name == name {
					enqueue(old.Namespace)
				}
			}),
		},
	}
}

type reconciler struct {
	client     kubernetes.Interface
	namespaces corelisters.NamespaceLister
	accounts   corelisters.ServiceAccountLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, err := r.namespaces.Get(key)
	if apierrors.IsNotFound(err) || err == nil && ns.Status.Phase != corev1.NamespaceActive {
		return reconcile.Result{}, nil
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	if _, err := r.accounts.ServiceAccounts(key).Get(name); !apierrors.IsNotFound(err) {
		return reconcile.Result{}, err
	}
	sa := &corev1.ServiceAccount{Name: name, Namespace: key}
	_, err = r.client.CoreV1().ServiceAccounts(key).Create(ctx, sa, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) || apierrors.IsNotFound(err) {
		return reconcile.Result{}, nil
	}
	return reconcile.Result{}, err
}
