package localvolume

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/controllers/reconcile"
)

const (
	annotationDefaultClass = "storageclass.kubernetes.io/is-default-class"
	// annotationCreated, on the namespace kube-system, records that the classes were created. They belong to
	// the user from then on, who may change or delete them.
	annotationCreated = "skiff/storage-classes-created"
)

// NewClasses returns the controller that creates the storage classes of a new cluster.
func NewClasses(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	r := classCreator{client: client, namespaces: f.Namespaces().Lister()}
	return reconcile.Controller{
		Name: "local-storage-classes", Reconciler: r, Keys: []string{metav1.NamespaceSystem}, Reads: []cache.SharedIndexInformer{f.Namespaces().Informer()},
	}
}

type classCreator struct {
	client     kubernetes.Interface
	namespaces corelisters.NamespaceLister
}

// Reconcile implements reconcile.Reconciler.
func (r classCreator) Reconcile(ctx context.Context, namespace string) (reconcile.Result, error) {
	ns, err := r.namespaces.Get(namespace)
	if err != nil || ns.Annotations[annotationCreated] != "" {
		return reconcile.Result{}, err
	}
	api := r.client.StorageV1().StorageClasses()
	have, err := api.List(ctx, metav1.ListOptions{})
	if err != nil {
		return reconcile.Result{}, fmt.Errorf("list the storage classes: %w", err)
	}
	// k3s has the class local-path, and many charts name it.
	local, alias := class(volumeapi.DefaultClass), class("local-path")
	if !hasDefault(have.Items) {
		local.Annotations = map[string]string{annotationDefaultClass: "true"}
	}
	for _, c := range []*storagev1.StorageClass{local, alias} {
		if slices.ContainsFunc(have.Items, func(h storagev1.StorageClass) bool { return h.Name == c.Name }) {
			continue
		}
		if _, err := api.Create(ctx, c, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
			return reconcile.Result{}, fmt.Errorf("create the storage class %s: %w", c.Name, err)
		}
	}
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:"true"}}}`, annotationCreated)
	_, err = r.client.CoreV1().Namespaces().Patch(ctx, namespace, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return reconcile.Result{}, err
}

func hasDefault(classes []storagev1.StorageClass) bool {
	for i := range classes {
		if classes[i].Annotations[annotationDefaultClass] == "true" {
			return true
		}
	}
	return false
}

func class(name string) *storagev1.StorageClass {
	return &storagev1.StorageClass{
		Name: name, Provisioner: Provisioner, AllowVolumeExpansion: new(true),
		ReclaimPolicy: ptr.To(corev1.PersistentVolumeReclaimDelete), VolumeBindingMode: ptr.To(storagev1.VolumeBindingWaitForFirstConsumer),
	}
}
