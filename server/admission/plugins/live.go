package plugins

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validation/path"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
)

// live reads objects from the API server that plugins rarely need, or that may be missing in the
// caches because they are new.
type live struct{ kubernetes.Interface }

// named gets an object by name. For an invalid name, it returns "not found", because clients reject
// such names with another error.
func named[T any](ctx context.Context, name, resource string, get func(context.Context, string, metav1.GetOptions) (T, error)) (T, error) {
	if name == "" || len(path.IsValidPathSegmentName(name)) > 0 {
		var none T
		return none, apierrors.NewNotFound(schema.GroupResource{Resource: resource}, name)
	}
	return get(ctx, name, metav1.GetOptions{})
}

func (r live) namespace(ctx context.Context, name string) (*corev1.Namespace, error) {
	return named(ctx, name, "namespaces", r.CoreV1().Namespaces().Get)
}

func (r live) serviceAccount(ctx context.Context, namespace, name string) (*corev1.ServiceAccount, error) {
	return named(ctx, name, "serviceaccounts", r.CoreV1().ServiceAccounts(namespace).Get)
}

func (r live) priorityClass(ctx context.Context, name string) (*schedulingv1.PriorityClass, error) {
	return named(ctx, name, "priorityclasses", r.SchedulingV1().PriorityClasses().Get)
}

func (r live) runtimeClass(ctx context.Context, name string) (*nodev1.RuntimeClass, error) {
	return named(ctx, name, "runtimeclasses", r.NodeV1().RuntimeClasses().Get)
}

func (r live) storageClass(ctx context.Context, name string) (*storagev1.StorageClass, error) {
	return named(ctx, name, "storageclasses", r.StorageV1().StorageClasses().Get)
}

func (r live) storageClasses(ctx context.Context) ([]storagev1.StorageClass, error) {
	l, err := r.StorageV1().StorageClasses().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil, err
	}
	return l.Items, nil
}

func (r live) ingressClasses(ctx context.Context) ([]networkingv1.IngressClass, error) {
	l, err := r.NetworkingV1().IngressClasses().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil, err
	}
	return l.Items, nil
}

func (r live) limitRanges(ctx context.Context, namespace string) ([]corev1.LimitRange, error) {
	l, err := r.CoreV1().LimitRanges(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return l.Items, nil
}
