package csrapproving

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// NewKeyController returns the controller that removes the key records of nodes that were deleted
// or never registered. Its keys are node names. own is the informer of a Keyring.
func NewKeyController(client kubernetes.Interface, f informers.Factory, own cache.SharedIndexInformer, clk clock.PassiveClock) reconcile.Controller {
	nodes := f.Nodes()
	k := &keyReconciler{
		nodes: nodes.Lister(), records: records{client: client, clock: clk},
		maps: corelisters.NewConfigMapLister(own.GetIndexer()).ConfigMaps(Namespace), deleted: map[string]string{},
	}
	return reconcile.Controller{
		Name: "node-keys", Reconciler: k,
		Sources: []reconcile.Source{
			reconcile.Watch(own, func(old, new *corev1.ConfigMap, enqueue func(string)) {
				if new == nil {
					k.rememberDeleted(old)
					new = old
				}
				if node := new.Data[keyNode]; RecordName(node) == new.Name {
					enqueue(node)
				}
			}),
			reconcile.Watch(nodes.Informer(), func(old, new *corev1.Node, enqueue func(string)) {
				switch {
				case new == nil:
					enqueue(old.Name)
				case old == nil || old.UID != new.UID:
					enqueue(new.Name)
				}
			}),
		},
	}
}

type keyReconciler struct {
	nodes   corelisters.NodeLister
	maps    corelisters.ConfigMapNamespaceLister
	records records

	mu sync.Mutex
	// deleted maps node names to the keys from deleted records.
	deleted map[string]string
}

func (k *keyReconciler) rememberDeleted(record *corev1.ConfigMap) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if key := record.Data[keyBox]; key != "" {
		k.deleted[record.Data[keyNode]] = key
	}
}

// restore recreates a record that was deleted while the node still exists, for example to revert a
// revocation. Without a record, the certificates of all machines that ever had the name would be
// valid and could not be revoked.
func (k *keyReconciler) restore(ctx context.Context, name string) error {
	k.mu.Lock()
	key := k.deleted[name]
	k.mu.Unlock()
	if key == "" {
		return nil
	}
	_, err := k.nodes.Get(name)
	if err == nil {
		_, err = k.records.client.CoreV1().ConfigMaps(Namespace).Create(ctx, record(name, key), metav1.CreateOptions{})
	}
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("restore the key record of node %s: %w", name, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.deleted, name)
	return nil
}

// Reconcile implements reconcile.Reconciler.
func (k *keyReconciler) Reconcile(ctx context.Context, name string) (reconcile.Result, error) {
	record, err := k.maps.Get(RecordName(name))
	if apierrors.IsNotFound(err) {
		return reconcile.Result{}, k.restore(ctx, name)
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	uid := record.Data[keyUID]
	node, err := k.nodes.Get(name)
	switch {
	case err == nil && hasLeft(record):
		if uid != string(node.UID) {
			return reconcile.Result{}, nil // somebody has created another one
		}
		if err := k.deleteNode(ctx, node); err != nil {
			return reconcile.Result{}, fmt.Errorf("delete node %s, which has left the cluster: %w", name, err)
		}
	case err == nil && uid == string(node.UID):
	case err == nil:
		// Only the holder of the recorded key can have recreated the Node.
		if err := k.records.setNodeUID(ctx, record, node.UID); err != nil {
			return reconcile.Result{}, fmt.Errorf("set the node UID in ConfigMap %s/%s: %w", Namespace, record.Name, err)
		}
	case !apierrors.IsNotFound(err):
		return reconcile.Result{}, err
	default:
		left := joinTimeout - k.records.clock.Since(record.CreationTimestamp.Time)
		if uid == "" && left > 0 {
			return reconcile.Result{RequeueAfter: left}, nil
		}
		if err := k.records.release(ctx, record); err != nil {
			return reconcile.Result{}, fmt.Errorf("release the name of node %s: %w", name, err)
		}
		valid, err := k.records.expire(ctx, record)
		if err != nil {
			return reconcile.Result{}, fmt.Errorf("delete the key record of node %s: %w", name, err)
		}
		return reconcile.Result{RequeueAfter: valid}, nil
	}
	return reconcile.Result{}, nil
}

func (k *keyReconciler) deleteNode(ctx context.Context, node *corev1.Node) error {
	err := k.records.client.CoreV1().Nodes().Delete(ctx, node.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &node.UID}})
	return reconcile.IgnoreNotFound(err)
}
