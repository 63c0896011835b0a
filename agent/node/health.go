package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/health"
)

// healthTimeout limits the call that checks whether the runtime answers.
const healthTimeout = 5 * time.Second

// Healthy returns an error if the embedded container runtime does not answer, in which case no pod
// can start or stop. An external runtime is not checked, because restarting this process would not
// fix it.
func (n *Node) Healthy() error {
	n.mu.Lock()
	rt := n.runtime
	n.mu.Unlock()
	if rt == nil || rt.daemon == nil {
		return nil
	}
	runtime := rt.Runtime
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		// If the runtime hangs, it hangs forever, and so does this goroutine; it ends with the
		// process.
		_, err := runtime.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
		answered <- err
	}()
	var err error
	select {
	case err = <-answered:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("the container runtime is not responding: %w", err)
	}
	return nil
}

// Problems returns those that only this node knows. n may be nil.
func (n *Node) Problems() []health.Problem {
	if n == nil {
		return nil
	}
	return slices.Concat(n.registrationProblems(), n.runtimeProblems(), n.proxy.Problems(), n.networkProblems())
}

// registrationProblems matters for servers, which stay in the cluster without their Node.
func (n *Node) registrationProblems() []health.Problem {
	n.mu.Lock()
	k := n.kubelet
	n.mu.Unlock()
	if k == nil || !k.NodeDeleted() {
		return nil
	}
	return []health.Problem{health.Critical.Problem("NodeDeleted", "its Node object was deleted, so its pods are deleted within a minute, and it gets no new ones",
		"restart skiff there, which brings it back with its volumes, and set its labels and taints again; if it should run no pods, set disable-agent first")}
}
