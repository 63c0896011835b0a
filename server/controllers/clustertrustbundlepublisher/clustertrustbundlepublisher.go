// Package clustertrustbundlepublisher publishes the API server's CA as a ClusterTrustBundle of the
// signer kubernetes.io/kube-apiserver-serving.
package clustertrustbundlepublisher

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	certificateslisters "k8s.io/client-go/listers/certificates/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

const signer = "kubernetes.io/kube-apiserver-serving"

// New returns the controller. Its only key is the signer's name. It watches only that signer's
// bundles. ca returns the PEM bundle.
func New(client kubernetes.Interface, ca func() []byte) reconcile.Controller {
	own := informers.New(client, informers.Options{FieldSelector: "spec.signerName=" + signer}).ClusterTrustBundles()
	return reconcile.Controller{
		Name: "kube-apiserver-serving-clustertrustbundle-publisher", Reconciler: &reconciler{client: client, ca: ca, bundles: own.Lister()},
		Keys: []string{signer},
		Sources: []reconcile.Source{
			reconcile.Watch(own.Informer(), func(_, _ *certificatesv1.ClusterTrustBundle, enqueue func(string)) { enqueue(signer) }),
		},
		OwnInformers: []cache.SharedIndexInformer{own.Informer()},
	}
}

type reconciler struct {
	client  kubernetes.Interface
	ca      func() []byte
	bundles certificateslisters.ClusterTrustBundleLister
}

// Reconcile implements reconcile.Reconciler. The name depends on the content, as it does upstream.
// Old bundles are deleted last, so that pods always find one.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	ca := r.ca()
	hash := sha256.Sum256(ca)
	name := fmt.Sprintf("%s:%x", strings.ReplaceAll(signer, "/", ":"), hash[:12])
	if err := r.publish(ctx, name, string(ca)); err != nil {
		return reconcile.Result{}, fmt.Errorf("publish ClusterTrustBundle %s: %w", name, err)
	}
	all, err := r.bundles.List(labels.Everything())
	if err != nil {
		return reconcile.Result{}, err
	}
	for _, b := range all {
		if b.Name == name {
			continue
		}
		if err := r.client.CertificatesV1().ClusterTrustBundles().Delete(ctx, b.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return reconcile.Result{}, fmt.Errorf("delete ClusterTrustBundle %s: %w", b.Name, err)
		}
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) publish(ctx context.Context, name, ca string) error {
	client := r.client.CertificatesV1().ClusterTrustBundles()
	have, err := r.bundles.Get(name)
	switch {
	case apierrors.IsNotFound(err):
		_, err = client.Create(ctx, &certificatesv1.ClusterTrustBundle{
			Name: name, Spec: certificatesv1.ClusterTrustBundleSpec{SignerName: signer, TrustBundle: ca},
		}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil // the informer is behind
		}
	case err == nil && have.Spec.TrustBundle != ca:
		have = have.DeepCopy()
		have.Spec.TrustBundle = ca
		_, err = client.Update(ctx, have, metav1.UpdateOptions{})
	}
	return err
}
