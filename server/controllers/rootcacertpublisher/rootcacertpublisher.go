// Package rootcacertpublisher publishes the API server's CA in each namespace as the ConfigMap
// kube-root-ca.crt.
package rootcacertpublisher

import (
	"cmp"
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// Name is the name of the ConfigMap. Its key is ca.crt.
const Name = "kube-root-ca.crt"

const (
	annotation  = "kubernetes.io/description"
	description = "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as the internal service IP or kubernetes.default.svc. " +
		"No other usage is guaranteed across distributions of Kubernetes clusters."
)

// New returns the controller. Its keys are namespace names. It watches only ConfigMaps with this
// name, so that others are not kept in memory. ca returns the PEM bundle and is called on each
// reconcile.
func New(client kubernetes.Interface, f informers.Factory, ca func() []byte) reconcile.Controller {
	ns := f.Namespaces()
	own := informers.NewConfigMap(client, metav1.NamespaceAll, Name)
	r := &reconciler{client: client, ca: ca, namespaces: ns.Lister(), maps: corelisters.NewConfigMapLister(own.GetIndexer())}
	return reconcile.Controller{
		Name: "root-ca-publisher", Reconciler: r, Workers: 2,
		Sources: []reconcile.Source{
			reconcile.For(ns.Informer()),
			reconcile.Watch(own, func(old, new *corev1.ConfigMap, enqueue func(string)) {
				new = cmp.Or(new, old)
				enqueue(new.Namespace)
			}),
		},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

type reconciler struct {
	client     kubernetes.Interface
	ca         func() []byte
	namespaces corelisters.NamespaceLister
	maps       corelisters.ConfigMapLister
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
	data := map[string]string{"ca.crt": string(r.ca())}
	have, err := r.maps.ConfigMaps(key).Get(Name)
	switch {
	case apierrors.IsNotFound(err):
		_, err = r.client.CoreV1().ConfigMaps(key).Create(ctx, &corev1.ConfigMap{
			Name: Name, Namespace: key, Annotations: map[string]string{annotation: description},
			Data: data,
		}, metav1.CreateOptions{})
	case err != nil:
	case maps.Equal(have.Data, data) && have.Annotations[annotation] != "":
		return reconcile.Result{}, nil
	default:
		update := have.DeepCopy()
		update.Data = data
		metav1.SetMetaDataAnnotation(&update.ObjectMeta, annotation, description)
		_, err = r.client.CoreV1().ConfigMaps(key).Update(ctx, update, metav1.UpdateOptions{})
	}
	if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err) {
		return reconcile.Result{}, nil
	}
	return reconcile.Result{}, err
}
