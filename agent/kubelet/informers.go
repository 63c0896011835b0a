package kubelet

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// services returns all services of a namespace.
func (k *Kubelet) services(namespace string) ([]*corev1.Service, error) {
	if !k.deps.Services.HasSynced() {
		return nil, errors.New("services have not been loaded yet")
	}
	return corelisters.NewServiceLister(k.deps.Services.GetIndexer()).Services(namespace).List(labels.Everything())
}

// watchPods passes the pods of this node, including static ones, to the pod manager until ctx is
// canceled.
func (k *Kubelet) watchPods(ctx context.Context) error {
	reg, err := k.deps.Pods.AddEventHandler(k.podHandler())
	if err != nil {
		return fmt.Errorf("watch pods: %w", err)
	}
	defer k.deps.Pods.RemoveEventHandler(reg)
	static, err := newStaticPods(k.cfg, k.deps, k.pods)
	if err != nil {
		k.log.Error("static pods are disabled", "err", err)
	} else {
		defer static.close()
	}
	// Orphans can be removed and mirror pods checked only when all pods are known.
	if !cache.WaitFor(ctx, "", reg.HasSyncedChecker(), k.deps.Services.HasSyncedChecker()) {
		return ctx.Err()
	}
	k.pods.SourcesReady()
	if static != nil {
		return static.run(ctx)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (k *Kubelet) podHandler() cache.ResourceEventHandler {
	mine := func(obj any) *corev1.Pod {
		if p, ok := informers.Deleted[*corev1.Pod](obj); ok && p.Spec.NodeName == k.cfg.NodeName {
			return p
		}
		return nil
	}
	update := func(obj any) {
		if p := mine(obj); p != nil {
			k.pods.Update(p)
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: update,
		UpdateFunc: func(before, obj any) {
			if old, now := mine(before), mine(obj); old != nil && (now == nil || now.UID != old.UID) {
				k.pods.Remove(old)
			}
			update(obj)
		},
		DeleteFunc: func(obj any) {
			if p := mine(obj); p != nil {
				k.pods.Remove(p)
			}
		},
	}
}
