package pod

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
)

const (
	stateCreated = runtimeapi.ContainerState_CONTAINER_CREATED
	stateRunning = runtimeapi.ContainerState_CONTAINER_RUNNING
	stateExited  = runtimeapi.ContainerState_CONTAINER_EXITED
	stateUnknown = runtimeapi.ContainerState_CONTAINER_UNKNOWN
	sandboxReady = runtimeapi.PodSandboxState_SANDBOX_READY
)

// runtimeState is the state of a pod in the runtime, like upstream's kubecontainer.PodStatus.
type runtimeState struct {
	// sandboxes and containers are sorted from newest to oldest.
	sandboxes  []*runtimeapi.PodSandboxStatus
	containers []instance
	// lost are containers that must not run again, and that only the pod's status knows. See recallEnds.
	lost []instance
}

// instance is a container and the ID of its sandbox.
type instance struct {
	*runtimeapi.ContainerStatus
	sandbox string
}

// killed returns what to assume of a container that was only created when its sandbox ended. It may well have run: a
// power cut takes the runtime's record of a start with it, and a container must not run twice against its restart policy.
func (i *instance) killed() *instance {
	s := proto.CloneOf(i.ContainerStatus)
	s.State, s.FinishedAt, s.ExitCode = stateExited, s.CreatedAt, killedExit
	s.Reason, s.Message = "ContainerStatusUnknown", "The pod sandbox ended while the container was starting"
	return &instance{s, i.sandbox}
}

// refresh lists the pod's sandboxes and containers. It reuses the statuses of those whose state has
// not changed.
func (r runtimeState) refresh(ctx context.Context, m *Manager, uid string) (runtimeState, error) {
	selector := map[string]string{container.LabelPodUID: uid}
	var next runtimeState
	sandboxes, err := m.cfg.Runtime.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{Filter: &runtimeapi.PodSandboxFilter{LabelSelector: selector}})
	if err != nil {
		return r, fmt.Errorf("list sandboxes: %w", err)
	}
	for _, s := range sandboxes.Items {
		status := r.sandbox(s.Id)
		if status == nil || status.State != s.State {
			resp, err := m.cfg.Runtime.PodSandboxStatus(ctx, &runtimeapi.PodSandboxStatusRequest{PodSandboxId: s.Id})
			if isNotFound(err) {
				continue
			}
			if err != nil {
				return r, fmt.Errorf("get status of sandbox %s: %w", s.Id, err)
			}
			status = resp.Status
		}
		next.sandboxes = append(next.sandboxes, status)
	}
	containers, err := m.cfg.Runtime.ListContainers(ctx, &runtimeapi.ListContainersRequest{Filter: &runtimeapi.ContainerFilter{LabelSelector: selector}})
	if err != nil {
		return r, fmt.Errorf("list containers: %w", err)
	}
	for _, c := range containers.Containers {
		i := r.instance(c.Id)
		if i == nil || i.State != c.State {
			resp, err := m.cfg.Runtime.ContainerStatus(ctx, &runtimeapi.ContainerStatusRequest{ContainerId: c.Id})
			if isNotFound(err) {
				continue
			}
			if err != nil {
				return r, fmt.Errorf("get status of container %s: %w", c.Id, err)
			}
			i = &instance{resp.Status, c.PodSandboxId}
		}
		if s := next.sandbox(i.sandbox); i.State == stateCreated && (s == nil || s.State != sandboxReady) {
			i = i.killed()
		}
		next.containers = append(next.containers, *i)
	}
	slices.SortFunc(next.sandboxes, func(a, b *runtimeapi.PodSandboxStatus) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), cmp.Compare(b.Metadata.GetAttempt(), a.Metadata.GetAttempt()))
	})
	slices.SortFunc(next.containers, func(a, b instance) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), cmp.Compare(b.Metadata.GetAttempt(), a.Metadata.GetAttempt()), cmp.Compare(a.Metadata.GetName(), b.Metadata.GetName()))
	})
	return next, nil
}

func (r runtimeState) sandbox(id string) *runtimeapi.PodSandboxStatus {
	for _, s := range r.sandboxes {
		if s.Id == id {
			return s
		}
	}
	return nil
}

func (r runtimeState) instance(id string) *instance {
	for i := range r.containers {
		if r.containers[i].Id == id {
			return &r.containers[i]
		}
	}
	return nil
}

// latest returns the newest container with that name, which may be a lost one, nil if there is none.
func (r runtimeState) latest(name string) *instance {
	for _, list := range [][]instance{r.containers, r.lost} {
		for i := range list {
			if list[i].Metadata.GetName() == name {
				return &list[i]
			}
		}
	}
	return nil
}

// latestIn returns the newest container with that name in a sandbox, nil if there is none.
func (r runtimeState) latestIn(sandbox, name string) *instance {
	for i := range r.containers {
		if r.containers[i].sandbox == sandbox && r.containers[i].Metadata.GetName() == name {
			return &r.containers[i]
		}
	}
	return nil
}

// alive returns the containers that are running or whose state is unknown.
func (r runtimeState) alive() []*instance { return r.inState(stateRunning, stateUnknown) }

func (r runtimeState) inState(states ...runtimeapi.ContainerState) []*instance {
	var out []*instance
	for i := range r.containers {
		if slices.Contains(states, r.containers[i].State) {
			out = append(out, &r.containers[i])
		}
	}
	return out
}

// currentSandbox returns the sandbox in use, or "" and the reason why a new one is needed.
func (r runtimeState) currentSandbox(pod *corev1.Pod) (id string, attempt uint32, why string) {
	if len(r.sandboxes) == 0 {
		return "", 0, "no pod sandbox exists"
	}
	ready := 0
	for _, s := range r.sandboxes {
		if s.State == sandboxReady {
			ready++
		}
	}
	s := r.sandboxes[0]
	next := s.Metadata.GetAttempt() + 1
	switch {
	case ready > 1:
		return "", next, "multiple pod sandboxes are ready and need to be reconciled"
	case s.State != sandboxReady:
		return "", next, "pod sandbox is not ready"
	case s.GetLinux().GetNamespaces().GetOptions().GetNetwork() != container.NetworkMode(pod):
		return "", next, "network namespace mode changed and sandbox needs to be recreated"
	case !container.HostNetwork(pod) && s.Network != nil && s.Network.Ip == "":
		return "", next, "pod sandbox has no IP address"
	}
	return s.Id, next - 1, ""
}

// ips returns the addresses of the newest sandbox if it is ready.
func (r runtimeState) ips() []string {
	if len(r.sandboxes) == 0 || r.sandboxes[0].State != sandboxReady {
		return nil
	}
	n := r.sandboxes[0].Network
	if n.GetIp() == "" {
		return nil
	}
	out := []string{n.Ip}
	for _, more := range n.AdditionalIps {
		out = append(out, more.Ip)
	}
	return out
}
