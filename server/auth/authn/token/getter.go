package token

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
)

// Getter gets the objects that a token refers to.
type Getter interface {
	ServiceAccount(ctx context.Context, namespace, name string) (*corev1.ServiceAccount, error)
	Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error)
	Node(ctx context.Context, name string) (*corev1.Node, error)
}

// CachedGetter reads objects from informers' caches, and from the API server if they are missing
// there, because an object may be newer than the cache. Secrets always come from the API server,
// because they are not cached.
type CachedGetter struct {
	ServiceAccounts corelisters.ServiceAccountLister
	Pods            corelisters.PodLister
	Nodes           corelisters.NodeLister
	// Client must not authenticate with a service account token.
	Client kubernetes.Interface
}

// ServiceAccount implements Getter.
func (c CachedGetter) ServiceAccount(ctx context.Context, namespace, name string) (*corev1.ServiceAccount, error) {
	if o, err := c.ServiceAccounts.ServiceAccounts(namespace).Get(name); err == nil {
		return o, nil
	}
	return c.Client.CoreV1().ServiceAccounts(namespace).Get(ctx, name, metav1.GetOptions{})
}

// Pod implements Getter.
func (c CachedGetter) Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	if o, err := c.Pods.Pods(namespace).Get(name); err == nil {
		return o, nil
	}
	return c.Client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
}

// Secret implements Getter.
func (c CachedGetter) Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
	return c.Client.CoreV1().Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
}

// Node implements Getter.
func (c CachedGetter) Node(ctx context.Context, name string) (*corev1.Node, error) {
	if o, err := c.Nodes.Get(name); err == nil {
		return o, nil
	}
	return c.Client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
}
