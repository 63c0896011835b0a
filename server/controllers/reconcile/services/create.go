package services

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Create creates a service with a fixed address that is missing in a controller's cache. It returns
// nil if the service exists, because then the cache is stale and its update triggers the controller
// again. Like upstream's, the API server may report a conflict of the address before one of the
// name, so Create also checks whether the service exists after other errors.
func Create(ctx context.Context, client kubernetes.Interface, want *corev1.Service) error {
	api := client.CoreV1().Services(want.Namespace)
	_, err := api.Create(ctx, want, metav1.CreateOptions{})
	if err == nil || apierrors.IsAlreadyExists(err) {
		return nil
	}
	if _, missing := api.Get(ctx, want.Name, metav1.GetOptions{}); missing == nil {
		return nil
	}
	return err
}
