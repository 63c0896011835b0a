package persistentvolumebinder

import (
	"context"

	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	storagelisters "k8s.io/client-go/listers/storage/v1"
)

// classLister reads a class from the API if the cache does not have it. A claim whose class does not exist is bound at once,
// to a volume on any node, so a class that was created just before its claim must not be missed.
type classLister struct {
	storagelisters.StorageClassLister
	client kubernetes.Interface
	// ctx is for Get, whose signature is that of upstream's helpers.
	ctx context.Context
}

func (r *reconciler) freshClasses(ctx context.Context) classLister {
	return classLister{r.classes, r.client, ctx}
}

// Get implements StorageClassLister.
func (l classLister) Get(name string) (*storagev1.StorageClass, error) {
	class, err := l.StorageClassLister.Get(name)
	if !apierrors.IsNotFound(err) {
		return class, err
	}
	fresh, freshErr := l.client.StorageV1().StorageClasses().Get(l.ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(freshErr) {
		return nil, err
	}
	return fresh, freshErr
}
