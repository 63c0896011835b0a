// Package runtimeclass creates a RuntimeClass for each container runtime that a node has next to runc. It labels
// the nodes with their runtimes, and the classes select these labels, so a pod only runs where its runtime is
// installed.
package runtimeclass

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/host/ociruntime"
	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// labelPrefix and the name of a runtime's handler are the label of nodes with that runtime.
const labelPrefix = "runtime.skiff.io/"

// vmOverhead is what a virtual machine needs in addition to its containers. kata-deploy uses the same values.
var vmOverhead = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("160Mi"), corev1.ResourceCPU: resource.MustParse("250m")}

// New returns the controller.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	nodes := f.Nodes()
	return reconcile.Controller{
		Name: "runtime-class",
		Sources: []reconcile.Source{reconcile.Watch(nodes.Informer(), func(_, new *corev1.Node, enqueue func(string)) {
			if new != nil && len(changes(new)) > 0 {
				enqueue(new.Name)
			}
		})},
		Reconciler: reconciler{client: client, nodes: nodes.Lister()},
	}
}

type reconciler struct {
	client kubernetes.Interface
	nodes  corelisters.NodeLister
}

// Reconcile implements reconcile.Reconciler. The classes belong to the user once they exist: they may be changed
// or deleted, and are only created again when another node gets the runtime.
func (r reconciler) Reconcile(ctx context.Context, name string) (reconcile.Result, error) {
	node, err := r.nodes.Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	labels := changes(node)
	if len(labels) == 0 {
		return reconcile.Result{}, nil
	}
	for _, rt := range ociruntime.All {
		if labels[labelPrefix+rt.Handler] == nil {
			continue
		}
		if _, err := r.client.NodeV1().RuntimeClasses().Create(ctx, class(rt), metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
			return reconcile.Result{}, fmt.Errorf("create runtime class %s: %w", rt.Class, err)
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"labels": labels}})
	if err != nil {
		return reconcile.Result{}, err
	}
	_, err = r.client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}

// changes returns the labels to set on a node. Those to remove are nil.
func changes(node *corev1.Node) map[string]any {
	out := map[string]any{}
	if len(node.Status.RuntimeHandlers) == 0 {
		return out // the node has not reported them yet
	}
	for _, rt := range ociruntime.All {
		label := labelPrefix + rt.Handler
		_, labeled := node.Labels[label]
		switch has := hasHandler(node, rt.Handler); {
		case has && !labeled:
			out[label] = "true"
		case !has && labeled:
			out[label] = nil
		}
	}
	return out
}

func hasHandler(node *corev1.Node, name string) bool {
	return slices.ContainsFunc(node.Status.RuntimeHandlers, func(h corev1.NodeRuntimeHandler) bool { return h.Name == name })
}

func class(rt ociruntime.Runtime) *nodev1.RuntimeClass {
	c := &nodev1.RuntimeClass{
		Name: rt.Class, Handler: rt.Handler,
		Scheduling: &nodev1.Scheduling{NodeSelector: map[string]string{labelPrefix + rt.Handler: "true"}},
	}
	if rt.VM {
		c.Overhead = &nodev1.Overhead{PodFixed: vmOverhead}
	}
	return c
}
