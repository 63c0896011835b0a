// Package clusterauthenticationtrust maintains the ConfigMap
// kube-system/extension-apiserver-authentication, which tells aggregated API servers how to recognize
// the API server and the cluster's users.
//
// Upstream only adds to this ConfigMap. This controller also removes: nobody may keep trusting a CA
// that a rotation has retired.
package clusterauthenticationtrust

import (
	"context"
	"fmt"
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

const (
	name = "extension-apiserver-authentication"
	key  = metav1.NamespaceSystem + "/" + name
)

// Config configures the controller. The CAs are read when it starts, so it must be restarted when
// they change.
type Config struct {
	// ClientCA and FrontProxyCA return the PEM bundles for the certificates of users and of the API
	// server.
	ClientCA, FrontProxyCA func() []byte
	// FrontProxyName is the common name in the API server's certificate.
	FrontProxyName string
}

// New returns the controller. It has a single key and watches only this ConfigMap.
func New(client kubernetes.Interface, cfg Config) reconcile.Controller {
	own := informers.NewConfigMap(client, metav1.NamespaceSystem, name)
	r := &reconciler{Config: cfg, client: client, maps: corelisters.NewConfigMapLister(own.GetIndexer())}
	return reconcile.Controller{
		Name: "cluster-authentication-trust", Reconciler: r, Keys: []string{key},
		Sources:      []reconcile.Source{reconcile.For(own)},
		OwnInformers: []cache.SharedIndexInformer{own},
	}
}

type reconciler struct {
	Config
	client kubernetes.Interface
	maps   corelisters.ConfigMapLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	err := r.publish(ctx, map[string]string{
		"client-ca-file":                     string(r.ClientCA()),
		"requestheader-client-ca-file":       string(r.FrontProxyCA()),
		"requestheader-allowed-names":        fmt.Sprintf("[%q]", r.FrontProxyName),
		"requestheader-username-headers":     `["X-Remote-User"]`,
		"requestheader-uid-headers":          `["X-Remote-Uid"]`,
		"requestheader-group-headers":        `["X-Remote-Group"]`,
		"requestheader-extra-headers-prefix": `["X-Remote-Extra-"]`,
	})
	if err != nil {
		return reconcile.Result{}, fmt.Errorf("publish ConfigMap %s: %w", key, err)
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) publish(ctx context.Context, data map[string]string) error {
	configMaps := r.client.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	have, err := r.maps.ConfigMaps(metav1.NamespaceSystem).Get(name)
	if apierrors.IsNotFound(err) {
		_, err = configMaps.Create(ctx, &corev1.ConfigMap{Name: name, Data: data}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil // the cache is stale; its update triggers another reconcile
		}
		return err
	}
	if err != nil || maps.Equal(have.Data, data) {
		return err
	}
	update := have.DeepCopy()
	update.Data = data
	_, err = configMaps.Update(ctx, update, metav1.UpdateOptions{})
	return err
}
