// Package nodes reads nodes for controllers that give something up once a node was deleted:
//
//	node, err := nodes.Get(ctx, lister, client, name)
//	if apierrors.IsNotFound(err) { … }
package nodes

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/server/controllers/reconcile"
)

// Get returns a node. If the cache does not have it, Get asks the API server, because the caches of two
// kinds can have different ages.
func Get(ctx context.Context, cached corelisters.NodeLister, client kubernetes.Interface, name string) (*corev1.Node, error) {
	n, err := cached.Get(name)
	if !apierrors.IsNotFound(err) {
		return n, err
	}
	found, err := client.CoreV1().Nodes().List(ctx, reconcile.Named(name))
	if err != nil {
		return nil, err
	}
	if len(found.Items) == 0 {
		return nil, apierrors.NewNotFound(corev1.Resource("nodes"), name)
	}
	return &found.Items[0], nil
}

// WithHostname returns the node with the label kubernetes.io/hostname, nil if there is none. Like Get, it
// asks the API server if the cache has none.
func WithHostname(ctx context.Context, cached corelisters.NodeLister, client kubernetes.Interface, host string) (*corev1.Node, error) {
	selector := labels.SelectorFromSet(labels.Set{corev1.LabelHostname: host})
	known, err := cached.List(selector)
	if err != nil {
		return nil, err
	}
	if len(known) > 0 {
		return known[0], nil
	}
	found, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: selector.String(), Limit: 1})
	if err != nil || len(found.Items) == 0 {
		return nil, err
	}
	return &found.Items[0], nil
}
