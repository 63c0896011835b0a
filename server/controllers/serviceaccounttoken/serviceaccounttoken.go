// Package serviceaccounttoken stores a token in each Secret of type
// kubernetes.io/service-account-token and deletes the Secret with its ServiceAccount.
//
// Pods get tokens that expire (TokenRequest in package token). These Secrets are for clients
// outside the cluster that need a token without expiration.
package serviceaccounttoken

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// Config configures the content of the Secrets.
type Config struct {
	// Sign returns a token for the account that is bound to the Secret.
	Sign func(*corev1.ServiceAccount, *corev1.Secret) (string, error)
	// IsPermanent reports whether a token was signed with a key that never expires. nil means that
	// all tokens were.
	IsPermanent func(token string) bool
	// CA returns the PEM bundle for verifying the API server.
	CA func() []byte
}

// byAccount is the index of Secrets by their ServiceAccount.
const byAccount = "account"

// New returns the controller. Its keys are those of the Secrets. It watches only Secrets of this
// type, so that others are not kept in memory.
func New(client kubernetes.Interface, f informers.Factory, cfg Config) reconcile.Controller {
	accounts := f.ServiceAccounts()
	own := coreinformers.NewFilteredSecretInformer(client, metav1.NamespaceAll, 0, cache.Indexers{
		cache.NamespaceIndex: cache.MetaNamespaceIndexFunc,
		byAccount:            func(o any) ([]string, error) { return []string{account(o.(*corev1.Secret))}, nil },
	}, func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector("type", string(corev1.SecretTypeServiceAccountToken)).String()
	})
	r := &reconciler{client: client, cfg: cfg, accounts: accounts.Lister(), secrets: corelisters.NewSecretLister(own.GetIndexer())}
	return reconcile.Controller{
		Name: "serviceaccount-token", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.For(own),
			reconcile.Watch(accounts.Informer(), func(old, new *corev1.ServiceAccount, enqueue func(string)) {
				sa := cmp.Or(new, old)
				secrets, _ := own.GetIndexer().ByIndex(byAccount, reconcile.Key(sa)) // cannot fail, the index exists
				for _, s := range secrets {
					enqueue(reconcile.Key(s.(*corev1.Secret)))
				}
			}),
		},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

// account returns the key of the ServiceAccount that a Secret refers to.
func account(s *corev1.Secret) string {
	return s.Namespace + "/" + s.Annotations[corev1.ServiceAccountNameKey]
}

type reconciler struct {
	client   kubernetes.Interface
	cfg      Config
	accounts corelisters.ServiceAccountLister
	secrets  corelisters.SecretLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	secret, err := r.secrets.Secrets(namespace).Get(name)
	switch {
	case apierrors.IsNotFound(err):
		return reconcile.Result{}, r.removeReferences(ctx, namespace, name)
	case err != nil || secret.DeletionTimestamp != nil:
		return reconcile.Result{}, err
	}
	sa, err := r.account(ctx, secret)
	switch {
	case err != nil:
		return reconcile.Result{}, err
	case sa == nil:
		return reconcile.Result{}, r.remove(ctx, secret)
	case sa.Labels[identity.AccountLabel] != "":
		return reconcile.Result{}, nil // or whoever may write Secrets in kube-system would get the controllers' roles
	}
	return reconcile.Result{}, r.fill(ctx, secret, sa)
}

// account returns a Secret's ServiceAccount, or nil if there is none. If the cache has no matching
// account, it asks the API server, because both may have been created at the same time.
func (r *reconciler) account(ctx context.Context, secret *corev1.Secret) (*corev1.ServiceAccount, error) {
	name := secret.Annotations[corev1.ServiceAccountNameKey]
	sa, err := r.accounts.ServiceAccounts(secret.Namespace).Get(name)
	if apierrors.IsNotFound(err) || err == nil && !owns(sa, secret) {
		sa, err = r.client.CoreV1().ServiceAccounts(secret.Namespace).Get(ctx, name, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) || err == nil && !owns(sa, secret) {
		return nil, nil
	}
	return sa, err
}

// owns reports whether the Secret belongs to this account and not to an earlier one with the same
// name.
func owns(sa *corev1.ServiceAccount, secret *corev1.Secret) bool {
	uid := secret.Annotations[corev1.ServiceAccountUIDKey]
	return uid == "" || uid == string(sa.UID)
}

// fill adds missing data to the Secret and replaces outdated data after a change of the CA or the
// signing key.
func (r *reconciler) fill(ctx context.Context, secret *corev1.Secret, sa *corev1.ServiceAccount) error {
	ca := r.cfg.CA()
	token := secret.Data[corev1.ServiceAccountTokenKey]
	good := len(token) > 0 && (r.cfg.IsPermanent == nil || r.cfg.IsPermanent(string(token)))
	complete := good && len(secret.Data[corev1.ServiceAccountNamespaceKey]) > 0 &&
		bytes.Equal(secret.Data[corev1.ServiceAccountRootCAKey], ca) && secret.Annotations[corev1.ServiceAccountUIDKey] == string(sa.UID)
	if complete {
		return nil
	}
	filled := secret.DeepCopy()
	if filled.Data == nil {
		filled.Data = map[string][]byte{}
	}
	filled.Annotations = maps.Clone(filled.Annotations)
	filled.Annotations[corev1.ServiceAccountNameKey], filled.Annotations[corev1.ServiceAccountUIDKey] = sa.Name, string(sa.UID)
	filled.Data[corev1.ServiceAccountRootCAKey] = ca
	filled.Data[corev1.ServiceAccountNamespaceKey] = []byte(secret.Namespace)
	if !good {
		token, err := r.cfg.Sign(sa, filled)
		if err != nil {
			return fmt.Errorf("fill secret %s/%s: %w", secret.Namespace, secret.Name, err)
		}
		filled.Data[corev1.ServiceAccountTokenKey] = []byte(token)
	}
	_, err := r.client.CoreV1().Secrets(secret.Namespace).Update(ctx, filled, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

// remove deletes a Secret whose account does not exist.
func (r *reconciler) remove(ctx context.Context, secret *corev1.Secret) error {
	err := r.client.CoreV1().Secrets(secret.Namespace).Delete(ctx, secret.Name, *metav1.NewPreconditionDeleteOptions(string(secret.UID)))
	return reconcile.IgnoreGone(err)
}

// removeReferences removes a deleted Secret from the accounts that refer to it.
func (r *reconciler) removeReferences(ctx context.Context, namespace, name string) error {
	accounts, err := r.accounts.ServiceAccounts(namespace).List(labels.Everything())
	if err != nil {
		return err
	}
	refers := func(ref corev1.ObjectReference) bool { return ref.Name == name }
	for _, sa := range accounts {
		if !slices.ContainsFunc(sa.Secrets, refers) {
			continue
		}
		changed := sa.DeepCopy()
		changed.Secrets = slices.DeleteFunc(changed.Secrets, refers)
		_, err := r.client.CoreV1().ServiceAccounts(namespace).Update(ctx, changed, metav1.UpdateOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
