package halt

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Runtime is the part of CRI that stops pods.
type Runtime interface {
	ListContainers(context.Context, *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error)
	ExecSync(context.Context, *runtimeapi.ExecSyncRequest) (*runtimeapi.ExecSyncResponse, error)
	StopContainer(context.Context, *runtimeapi.StopContainerRequest) (*runtimeapi.StopContainerResponse, error)
	ListPodSandbox(context.Context, *runtimeapi.ListPodSandboxRequest) (*runtimeapi.ListPodSandboxResponse, error)
	PodSandboxStatus(context.Context, *runtimeapi.PodSandboxStatusRequest) (*runtimeapi.PodSandboxStatusResponse, error)
	StopPodSandbox(context.Context, *runtimeapi.StopPodSandboxRequest) (*runtimeapi.StopPodSandboxResponse, error)
}

// A kubelet records on each container what it needs to stop it without the API.
const (
	labelUID          = "io.kubernetes.pod.uid"
	labelNamespace    = "io.kubernetes.pod.namespace"
	labelPod          = "io.kubernetes.pod.name"
	annotationGrace   = "io.kubernetes.pod.terminationGracePeriod"
	annotationPreStop = "io.kubernetes.container.preStopHandler"
	annotationPorts   = "io.kubernetes.container.ports"
)

const (
	// leastGrace is what a container gets after a preStop hook that has used up its time, as upstream.
	leastGrace = 2 * time.Second
	// teardownTimeout limits the plugins of CNI, some of which ask the paused API.
	teardownTimeout = 5 * time.Second
)

// Running returns the containers that run.
func Running(ctx context.Context, r Runtime) ([]*runtimeapi.Container, error) {
	list, err := r.ListContainers(ctx, &runtimeapi.ListContainersRequest{
		Filter: &runtimeapi.ContainerFilter{State: &runtimeapi.ContainerStateValue{State: runtimeapi.ContainerState_CONTAINER_RUNNING}},
	})
	return list.GetContainers(), err
}

// Grace returns how long a container may take to stop.
func Grace(c *runtimeapi.Container) time.Duration {
	seconds, err := strconv.ParseInt(c.GetAnnotations()[annotationGrace], 10, 32)
	if err != nil {
		seconds = corev1.DefaultTerminationGracePeriodSeconds
	}
	return time.Duration(seconds) * time.Second
}

// PodOf returns NAMESPACE/NAME of a container's pod.
func PodOf(c *runtimeapi.Container) string {
	return c.GetLabels()[labelNamespace] + "/" + c.GetLabels()[labelPod]
}

// StopPods stops all pods with their preStop hooks, stop signals and grace periods. Other pods may serve their volumes: so those
// that use a file server go first, then those with volumes of a driver, and each time their volumes are unmounted. note tells the user of what has failed, or takes long.
func StopPods(ctx context.Context, r Runtime, kubeletDir string, note func(string)) error {
	shares, err := sharesOf(podsIn(kubeletDir))
	if err != nil {
		return err
	}
	s := stopper{Runtime: r, note: note}
	return s.stopPods(ctx, kubeletDir, shares)
}

func (s *stopper) stopPods(ctx context.Context, kubeletDir string, shares []string) error {
	usesShare := func(c *runtimeapi.Container) bool {
		return slices.ContainsFunc(shares, func(point string) bool { return isOfPod(point, c.GetLabels()[labelUID]) })
	}
	if err := s.stopAll(ctx, usesShare); err != nil {
		return err
	}
	for _, point := range slices.Backward(shares) {
		if err := unmount(point); err != nil {
			return err
		}
	}
	if err := s.stopAll(ctx, func(c *runtimeapi.Container) bool { return hasServedVolumes(kubeletDir, c.GetLabels()[labelUID]) }); err != nil {
		return err
	}
	if err := unmountServed(kubeletDir); err != nil {
		return err
	}
	for range 2 { // containerd may have been starting one
		if err := s.stopAll(ctx, func(*runtimeapi.Container) bool { return true }); err != nil {
			return err
		}
	}
	return s.stopSandboxes(ctx)
}

// served are the directories of a pod for the kinds of volumes that another pod may serve.
var served = []string{"kubernetes.io~csi", "kubernetes.io~nfs", "kubernetes.io~iscsi"}

func hasServedVolumes(kubeletDir, uid string) bool {
	return slices.ContainsFunc(served, func(kind string) bool {
		volumes, _ := os.ReadDir(filepath.Join(kubeletDir, "pods", uid, "volumes", kind))
		return len(volumes) > 0
	})
}

func unmountServed(kubeletDir string) error {
	prefixes := []string{filepath.Join(kubeletDir, "plugins") + "/"}
	for _, uid := range podsIn(kubeletDir) {
		if hasServedVolumes(kubeletDir, uid) {
			prefixes = append(prefixes, filepath.Join(kubeletDir, "pods", uid)+"/")
		}
	}
	return Unmount(prefixes...)
}

type stopper struct {
	Runtime
	mu   sync.Mutex
	note func(string)
}

func (s *stopper) notef(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.note(fmt.Sprintf(format, args...))
}

func (s *stopper) stopAll(ctx context.Context, selected func(*runtimeapi.Container) bool) error {
	running, err := Running(ctx, s)
	if err != nil {
		return fmt.Errorf("list the containers of k3s: %w", err)
	}
	errs := make([]error, len(running))
	var wg sync.WaitGroup
	for i, c := range running {
		if selected(c) {
			wg.Go(func() { errs[i] = s.stop(ctx, c) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// slow is how long a container may take before the user is told.
const slow = 10 * time.Second

func (s *stopper) stop(ctx context.Context, c *runtimeapi.Container) error {
	began, grace := time.Now(), Grace(c)
	defer time.AfterFunc(slow, func() { s.notef("waiting for pod %s, which may take %s to stop", PodOf(c), grace) }).Stop()
	if err := s.preStop(ctx, c, max(grace, time.Second)); err != nil && ctx.Err() == nil {
		s.notef("the preStop hook of pod %s has failed: %v", PodOf(c), err)
	}
	grace = max(grace-time.Since(began), leastGrace).Round(time.Second)
	ctx, cancel := context.WithTimeout(ctx, grace+killTimeout)
	defer cancel()
	if _, err := s.StopContainer(ctx, &runtimeapi.StopContainerRequest{ContainerId: c.GetId(), Timeout: int64(grace.Seconds())}); err != nil {
		return fmt.Errorf("stop pod %s: %w", PodOf(c), err)
	}
	return nil
}

// preStop runs a container's hook. It skips one that only sleeps until others have taken over, because none does.
func (s *stopper) preStop(ctx context.Context, c *runtimeapi.Container, timeout time.Duration) error {
	var hook corev1.LifecycleHandler
	if err := json.Unmarshal([]byte(cmp.Or(c.GetAnnotations()[annotationPreStop], "{}")), &hook); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch {
	case hook.Exec != nil:
		done, err := s.ExecSync(ctx, &runtimeapi.ExecSyncRequest{ContainerId: c.GetId(), Cmd: hook.Exec.Command, Timeout: int64(timeout.Seconds())})
		if err == nil && done.GetExitCode() != 0 {
			return fmt.Errorf("exit code %d", done.GetExitCode())
		}
		return err
	case hook.HTTPGet != nil:
		return s.get(ctx, c, hook.HTTPGet)
	}
	return nil
}

func (s *stopper) get(ctx context.Context, c *runtimeapi.Container, get *corev1.HTTPGetAction) error {
	sandbox, err := s.PodSandboxStatus(ctx, &runtimeapi.PodSandboxStatusRequest{PodSandboxId: c.GetPodSandboxId()})
	if err != nil {
		return err
	}
	port := get.Port.String()
	var ports []corev1.ContainerPort
	_ = json.Unmarshal([]byte(c.GetAnnotations()[annotationPorts]), &ports) // it may have none
	if i := slices.IndexFunc(ports, func(p corev1.ContainerPort) bool { return p.Name == port }); i >= 0 {
		port = strconv.Itoa(int(ports[i].ContainerPort))
	}
	host := cmp.Or(get.Host, sandbox.GetStatus().GetNetwork().GetIp(), "127.0.0.1")
	url := strings.ToLower(string(cmp.Or(get.Scheme, corev1.URISchemeHTTP))) + "://" + net.JoinHostPort(host, port) + "/" + strings.TrimPrefix(get.Path, "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	for _, h := range get.HTTPHeaders {
		req.Header.Add(h.Name, h.Value)
	}
	transport := http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // as a kubelet does
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// stopSandboxes lets the plugins of CNI give back addresses and ports. Kill and ClearNetwork remove what they leave.
func (s *stopper) stopSandboxes(ctx context.Context) error {
	list, err := s.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{
		Filter: &runtimeapi.PodSandboxFilter{State: &runtimeapi.PodSandboxStateValue{State: runtimeapi.PodSandboxState_SANDBOX_READY}},
	})
	if err != nil {
		return fmt.Errorf("list the pods of k3s: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, teardownTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, sandbox := range list.GetItems() {
		wg.Go(func() { _, _ = s.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: sandbox.GetId()}) })
	}
	wg.Wait()
	return nil
}
