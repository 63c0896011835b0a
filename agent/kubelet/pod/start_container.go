package pod

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/image"
	"skiff/internal/tracing"
)

// Reasons why a container is waiting.
const (
	reasonConfigError = "CreateContainerConfigError"
	reasonCreateError = "CreateContainerError"
	reasonRunError    = "RunContainerError"
	reasonHookError   = "PostStartHookError"
)

// startRetry is the delay after a failed start, unless the image or a crash was the cause.
const startRetry = 10 * time.Second

const (
	// stopDelay is the time for which a stopping kubelet, or an eviction, waits for a container's start.
	stopDelay = 3 * time.Second
	// deleteDelay is the time for which the end of a pod waits for it. It is upstream's runtimeRequestTimeout.
	deleteDelay = 2 * time.Minute
)

// startRequest holds the data needed to start a container.
type startRequest struct {
	pod       *corev1.Pod
	container *corev1.Container
	sandbox   string
	attempt   uint32
	ips       []string
	restarts  int
	place     place
	// dead are the IDs of earlier instances to remove, all but the last.
	dead   []string
	target string
}

// startError is a failed start, with the reason for the container's status.
type startError struct {
	waitingReason
	image error
	retry time.Duration
}

// beginStart pulls the image, creates and starts the container, and runs its
// postStart hook.
func (w *worker) beginStart(c *corev1.Container, sandbox string) {
	r := startRequest{pod: w.pod, container: c, sandbox: sandbox, ips: w.podIPs()}
	if s := w.runtime.sandbox(sandbox); s != nil {
		r.attempt = s.Metadata.GetAttempt()
	}
	if last := w.runtime.latest(c.Name); last != nil {
		r.restarts = restartCount(last) + 1
	} else {
		r.restarts = w.m.cfg.Node.RestartsFromLogs(w.pod, c.Name)
	}
	r.place = w.place(w.runtime.latestIn(sandbox, c.Name) != nil)
	seen := false
	for i := range w.runtime.containers {
		if one := &w.runtime.containers[i]; one.Metadata.GetName() == c.Name && one.State != stateRunning {
			if seen {
				r.dead = append(r.dead, one.Id)
			}
			seen = true
		}
	}
	for i := range w.pod.Spec.EphemeralContainers {
		e := &w.pod.Spec.EphemeralContainers[i]
		if e.Name == c.Name && e.TargetContainerName != "" {
			if target := w.runtime.latestIn(sandbox, e.TargetContainerName); target != nil {
				r.target = target.Id
			}
		}
	}
	m := w.m
	patience, hurry := context.WithCancel(m.ctx)
	w.begin(opStart, c.Name, func(ctx context.Context) func(*worker) {
		defer hurry()
		err := m.startContainer(ctx, patience, w, r)
		if span := tracing.Current(ctx); err != nil && span.IsOn() {
			span.Fail(errors.New(err.reason)) // the message can quote a hook's output
		}
		return func(w *worker) { w.endStart(c, err) }
	})
	w.op.hurry = hurry
}

func restartCount(i *instance) int {
	if n, err := strconv.Atoi(i.Annotations[container.AnnotationRestartCount]); err == nil {
		return n
	}
	return int(i.Metadata.GetAttempt())
}

func (w *worker) endStart(c *corev1.Container, err *startError) {
	w.stale = true
	if err == nil {
		delete(w.waiting, c.Name)
		return
	}
	if w.termination != nil || w.m.ctx.Err() != nil {
		return
	}
	if err.reason != "" {
		w.waiting[c.Name] = err.waitingReason
	}
	w.retryAfter(opStart+c.Name, err.retry)
}

// startContainer performs the start. It runs outside of the worker's goroutine.
func (m *Manager) startContainer(ctx, patience context.Context, w *worker, r startRequest) *startError {
	h, err := m.runtimeHandler(ctx, r.pod)
	if err != nil {
		return m.failedStart(ctx, r, reasonConfigError, err)
	}
	// CreateContainer requires the config that the sandbox was created with.
	sandboxConfig, err := m.cfg.Node.SandboxConfig(r.pod, r.attempt, h.features)
	if err != nil {
		return m.failedStart(ctx, r, reasonConfigError, err)
	}
	img, volumes, failed := m.ensureImages(ctx, r, sandboxConfig, h.name)
	if failed != nil {
		return failed
	}
	devices, err := m.cfg.Devices.Prepare(ctx, r.pod.UID, r.container.Name)
	if err != nil {
		return m.failedStart(ctx, r, reasonConfigError, err)
	}
	imageVolumes, err := m.imageVolumes(ctx, r, img)
	if err != nil {
		return m.failedStart(ctx, r, reasonConfigError, err)
	}
	unpin := sync.OnceFunc(func() { m.unpin(ctx, r) })
	defer unpin()
	cfg, err := m.cfg.Node.ContainerConfig(ctx, container.Request{
		Pod: r.pod, Container: r.container, Restarts: r.restarts, PodIPs: r.ips, Image: img, Images: volumes, ImageVolumes: imageVolumes,
		TargetID: r.target, RuntimeHandler: h.name, Features: h.features, Volumes: m.cfg.Volumes, Devices: devices,
		ClaimedDevices: m.cfg.Claims.CDIDevices(r.pod.UID, r.container.Name),
	})
	if err != nil {
		return m.failedStart(ctx, r, reasonConfigError, err)
	}
	m.warnOfIgnoredOptions(r, cfg)
	done, err := m.starts.wait(ctx, r.place)
	if err != nil {
		return m.failedStart(ctx, r, reasonCreateError, err)
	}
	defer done()
	for _, id := range r.dead {
		m.removeContainer(ctx, r.pod, id)
	}
	created, err := m.cfg.Runtime.CreateContainer(ctx, &runtimeapi.CreateContainerRequest{PodSandboxId: r.sandbox, Config: cfg, SandboxConfig: sandboxConfig})
	if err != nil {
		return m.failedStart(ctx, r, reasonCreateError, err)
	}
	m.cfg.Events.Event(container.Ref(r.pod, r.container.Name), corev1.EventTypeNormal, "Created", "Container created")
	logPath := filepath.Join(sandboxConfig.LogDirectory, cfg.LogPath)
	if err := m.cfg.Node.LinkLog(r.pod, r.container.Name, created.ContainerId, logPath); err != nil {
		m.cfg.Log.Warn("log collectors may not find the log of a container", "pod", r.pod.Namespace+"/"+r.pod.Name, "container", r.container.Name, "err", err)
	}
	if err := m.runContainer(ctx, patience, created.ContainerId); err != nil {
		e := m.failedStart(ctx, r, reasonRunError, err)
		e.retry = 0 // the crash loop back-off determines the delay
		return e
	}
	done() // a hook may take any time
	unpin()
	if m.cfg.Started != nil {
		m.cfg.Started(created.ContainerId, logPath)
	}
	m.cfg.Events.Event(container.Ref(r.pod, r.container.Name), corev1.EventTypeNormal, "Started", "Container started")
	return m.postStart(ctx, w, r, created.ContainerId)
}

func (m *Manager) unpin(ctx context.Context, r startRequest) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopDelay)
	defer cancel()
	if err := m.cfg.Volumes.Unpin(ctx, r.pod.UID, r.container.Name); err != nil {
		m.cfg.Log.Warn("a folder stays mounted in the data directory until its pod ends", "pod", r.pod.Namespace+"/"+r.pod.Name, "err", err)
	}
}

// runContainer starts a created container. The runtime would report an interrupted start as a failure of the
// container, so a start that has begun is completed if the pod is deleted or the kubelet stops meanwhile, unless
// it takes longer than deleteDelay, or than stopDelay after the end of patience.
func (m *Manager) runContainer(wanted, patience context.Context, id string) error {
	if err := wanted.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(wanted))
	defer cancel()
	defer context.AfterFunc(wanted, func() { time.AfterFunc(deleteDelay, cancel) })()
	defer context.AfterFunc(patience, func() { time.AfterFunc(stopDelay, cancel) })()
	_, err := m.cfg.Runtime.StartContainer(ctx, &runtimeapi.StartContainerRequest{ContainerId: id})
	return err
}

// failedStart records an event for a failed start and returns the startError. A start that was canceled,
// because the pod is being deleted or the kubelet stops, has not failed.
func (m *Manager) failedStart(ctx context.Context, r startRequest, reason string, err error) *startError {
	if ctx.Err() != nil {
		return &startError{retry: time.Second}
	}
	msg := status.Convert(err).Message()
	if _, isStatus := status.FromError(err); !isStatus {
		msg = err.Error()
	}
	if r.attempt == 0 {
		m.sandboxStarts.containerFailed(r.pod)
	}
	m.cfg.Events.Event(container.Ref(r.pod, r.container.Name), corev1.EventTypeWarning, "Failed", "Error: "+msg)
	return &startError{waitingReason: waitingReason{reason, msg}, retry: startRetry}
}

// ensureImages returns the container's image and the images of its image volumes by volume name. It
// pulls them if needed.
func (m *Manager) ensureImages(ctx context.Context, r startRequest, sandbox *runtimeapi.PodSandboxConfig, handler string) (*runtimeapi.Image, map[string]*runtimeapi.Image, *startError) {
	secrets := m.pullSecrets(ctx, r.pod)
	req := image.Request{
		Pod: r.pod, Container: r.container.Name, Image: r.container.Image, Policy: r.container.ImagePullPolicy,
		Secrets: secrets, Sandbox: sandbox, RuntimeHandler: handler,
	}
	img, failed := m.ensureImage(ctx, r, req)
	if failed != nil {
		return nil, nil, failed
	}
	volumes := map[string]*runtimeapi.Image{}
	for i := range r.container.VolumeMounts {
		for j := range r.pod.Spec.Volumes {
			v := &r.pod.Spec.Volumes[j]
			if v.Name == r.container.VolumeMounts[i].Name && v.Image != nil {
				req.Image, req.Policy = v.Image.Reference, v.Image.PullPolicy
				if volumes[v.Name], failed = m.ensureImage(ctx, r, req); failed != nil {
					return nil, nil, failed
				}
			}
		}
	}
	return img, volumes, nil
}

func (m *Manager) ensureImage(ctx context.Context, r startRequest, req image.Request) (*runtimeapi.Image, *startError) {
	ctx, span := tracing.Start(ctx, "ensure image")
	span.Set("container.image.name", req.Image)
	img, err := m.cfg.Images.Ensure(ctx, req)
	span.End(err)
	if err == nil {
		return img, nil
	}
	var known image.Error
	if ctx.Err() != nil || !errors.As(err, &known) {
		return nil, &startError{retry: time.Second}
	}
	m.cfg.Events.Event(container.Ref(r.pod, r.container.Name), corev1.EventTypeWarning, "Failed", "Error: "+known.Kind.Error())
	e := &startError{waitingReason: waitingReason{known.Kind.Error(), known.Message}, image: known.Kind, retry: startRetry}
	switch {
	case errors.Is(err, image.ErrImagePullBackOff):
		e.retry = m.cfg.Images.RetryAfter(req)
	case m.cfg.Images.RetryAfter(req) > 0:
		e.retry = 2 * time.Second // the next attempt reports ImagePullBackOff
	}
	return nil, e
}

// pullSecrets returns the pod's image pull secrets that exist.
func (m *Manager) pullSecrets(ctx context.Context, pod *corev1.Pod) []*corev1.Secret {
	var out []*corev1.Secret
	var missing []string
	for _, ref := range pod.Spec.ImagePullSecrets {
		if ref.Name == "" {
			continue
		}
		s, err := m.cfg.Objects.Secret(ctx, pod.Namespace, ref.Name)
		if err != nil {
			missing = append(missing, ref.Name)
			continue
		}
		out = append(out, s)
	}
	if len(missing) > 0 && ctx.Err() == nil {
		m.cfg.Events.Event(container.PodRef(pod), corev1.EventTypeWarning, "FailedToRetrieveImagePullSecret",
			fmt.Sprintf("Unable to retrieve some image pull secrets (%s); attempting to pull the image may not succeed.", strings.Join(missing, ", ")))
	}
	return out
}

// removeContainer removes a dead container and its logs.
func (m *Manager) removeContainer(ctx context.Context, pod *corev1.Pod, id string) {
	resp, err := m.cfg.Runtime.ContainerStatus(ctx, &runtimeapi.ContainerStatusRequest{ContainerId: id})
	if err == nil && resp.Status.GetLogPath() != "" {
		removeLogs(resp.Status.LogPath)
		if err := m.cfg.Node.UnlinkLog(pod, resp.Status.Metadata.GetName(), id); err != nil {
			m.cfg.Log.Warn("cannot remove the link to a deleted log", "pod", pod.Namespace+"/"+pod.Name, "container", id, "err", err)
		}
	}
	if _, err := m.cfg.Runtime.RemoveContainer(ctx, &runtimeapi.RemoveContainerRequest{ContainerId: id}); err != nil && !isNotFound(err) {
		m.cfg.Log.Warn("cannot remove dead container", "pod", pod.Namespace+"/"+pod.Name, "container", id, "err", err)
	}
}

// removeLogs removes a log file and its rotated files.
func removeLogs(path string) {
	os.Remove(path)
	rotated, _ := filepath.Glob(path + ".*")
	for _, name := range rotated {
		os.Remove(name)
	}
}
