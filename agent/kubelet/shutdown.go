package kubelet

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/nodeutil"
)

// errShuttingDown has upstream's text.
var errShuttingDown = errors.New("node is shutting down")

// BeginShutdown implements nodeshutdown.Node.
func (k *Kubelet) BeginShutdown(ctx context.Context) {
	k.pods.StopAdmitting()
	k.nodeStatus.shuttingDown.Store(true)
	k.nodeStatus.syncSoon()
	k.events.node(corev1.EventTypeNormal, "Shutdown", "Shutdown manager detected shutdown event")
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = k.node.waitFor(ctx, func(n *corev1.Node) bool { return !nodeutil.IsReady(n) }) // the servers may be off already
}

// StopPods implements nodeshutdown.Node.
func (k *Kubelet) StopPods(ctx context.Context, priority int32, grace time.Duration) {
	k.pods.StopForShutdown(ctx, priority, grace)
}
