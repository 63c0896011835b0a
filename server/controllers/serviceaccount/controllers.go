package serviceaccount

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// NewForControllers returns the controller that creates the ServiceAccounts with these names in kube-system, which
// are its keys. They are there for users and tools to find: the controllers work without them.
func NewForControllers(client kubernetes.Interface, f informers.Factory, names []string) reconcile.Controller {
	accounts := f.ServiceAccounts()
	ensure := func(ctx context.Context, name string) (reconcile.Result, error) {
		if _, err := accounts.Lister().ServiceAccounts(metav1.NamespaceSystem).Get(name); !apierrors.IsNotFound(err) {
			return reconcile.Result{}, err
		}
		_, err := client.CoreV1().ServiceAccounts(metav1.NamespaceSystem).Create(ctx, &corev1.ServiceAccount{
			Name: name, Labels: map[string]string{identity.AccountLabel: "true"},
		}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			err = nil
		}
		return reconcile.Result{}, err
	}
	return reconcile.Controller{
		// The store commits concurrent writes together.
		Name: "controller-accounts", Reconciler: reconcile.Func(ensure), Keys: names, Workers: 16,
		Sources: []reconcile.Source{reconcile.Watch(accounts.Informer(), func(old, new *corev1.ServiceAccount, enqueue func(string)) {
			if new == nil && old.Namespace == metav1.NamespaceSystem && slices.Contains(names, old.Name) {
				enqueue(old.Name)
			}
		})},
	}
}
