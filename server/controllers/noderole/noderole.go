// Package noderole labels the nodes of servers, which kubectl shows as their role. Nodes may not do that
// themselves.
package noderole

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// Label marks the nodes of the control plane.
const Label = "node-role.kubernetes.io/control-plane"

// New returns the controller. isServer reports whether a node runs one of the cluster's servers.
func New(client kubernetes.Interface, f informers.Factory, isServer func(node string) bool) reconcile.Controller {
	informer := f.Nodes()
	missing := func(n *corev1.Node) bool {
		_, ok := n.Labels[Label]
		return !ok && isServer(n.Name)
	}
	return reconcile.Controller{
		Name: "node-role",
		Sources: []reconcile.Source{reconcile.Watch(informer.Informer(), func(_, new *corev1.Node, enqueue func(string)) {
			if new != nil && missing(new) {
				enqueue(new.Name)
			}
		})},
		Reconciler: reconcile.Func(func(ctx context.Context, name string) (reconcile.Result, error) {
			node, err := informer.Lister().Get(name)
			if apierrors.IsNotFound(err) || err == nil && !missing(node) {
				return reconcile.Result{}, nil
			}
			if err != nil {
				return reconcile.Result{}, err
			}
			patch := []byte(`{"metadata":{"labels":{"` + Label + `":""}}}`)
			_, err = client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
			return reconcile.Result{}, reconcile.IgnoreNotFound(err)
		}),
	}
}

// Unlabel removes the label from the node, if there is one, of a server that has become an agent. The
// controller does not, because administrators may set it on other nodes as well.
func Unlabel(ctx context.Context, client kubernetes.Interface, node string) error {
	patch := []byte(`{"metadata":{"labels":{"` + Label + `":null}}}`)
	_, err := client.CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{})
	return reconcile.IgnoreNotFound(err)
}
