package node

import (
	"context"
	"errors"
	"io/fs"
	"os"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/health"
	"skiff/runtime/cni"
	"skiff/runtime/cri"
	"skiff/runtime/external"
)

// hadNetwork reports whether pods of the runtime may have been attached to Skiff's pod network.
func (r *Runtime) hadNetwork() bool {
	if r.external == nil {
		return true
	}
	select {
	case <-r.external.Installed():
		return true
	default:
		return false
	}
}

// stopDisconnected stops the sandboxes of an external runtime if the pod network has been removed under them, as by `skiff killall`.
// In CRI-O, a sandbox has no process that would have been killed, so it stays ready, and its pod would restart without a network.
func stopDisconnected(ctx context.Context, runtime cri.Runtime, network cni.Config) error {
	if _, err := os.Stat(network.StateDir); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	sandboxes, err := readySandboxes(ctx, runtime, nil)
	for _, s := range sandboxes {
		_, failed := runtime.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: s.Id})
		err = errors.Join(err, failed)
	}
	return err
}

// runExternal looks after the pod network until ctx is done, once the runtime has got it.
func (n *Node) runExternal(ctx context.Context, rt *external.Runtime) {
	select {
	case <-rt.Installed():
		// The plugin only filters what pods send. At the first start, nothing has set up the rest.
		if err := n.cniConfig(nil, 0).RestoreAntiSpoofing(); err != nil {
			n.cfg.Logger.Warn("cannot install anti-spoofing rules, retrying", "err", err)
		}
		n.maintainAntiSpoofing(ctx)
	case <-ctx.Done():
	}
}

// runtimeProblems returns those of an external runtime that the node's condition Ready does not show. Before the runtime
// has answered, the kubelet writes no status at all.
func (n *Node) runtimeProblems() (list []health.Problem) {
	n.mu.Lock()
	opened := n.runtime
	n.mu.Unlock()
	if opened == nil || opened.external == nil {
		return nil
	}
	rt, name := opened.external, n.cfg.Kubelet.NodeName
	if err := rt.Absent(); err != nil {
		list = append(list, health.Critical.Problem("ContainerRuntimeMissing", "node "+name+" is waiting for its container runtime at "+n.cfg.RuntimeEndpoint,
			"start the runtime with CRI turned on, or correct container-runtime-endpoint").Quoting(err.Error()))
	}
	if file := rt.OtherNetwork(); file != "" {
		list = append(list, health.Warning.Problem("RuntimeHasOtherNetwork", "the container runtime of node "+name+" does not use Skiff's pod network, so its pods may be unreachable from other nodes",
			"remove the other network's configuration there and reboot the box, or restart the servers with --disable pod-network").Quoting(file))
	}
	return list
}
