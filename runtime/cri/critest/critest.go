// Package critest is a conformance test suite for implementations of package cri, including the
// fake:
//
//	func TestCRI(t *testing.T) { critest.Run(t, rt, images, critest.Options{Image: "busybox"}) }
//
// The image must be present, and contain a shell and busybox's programs.
package critest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/chans"
	"skiff/runtime/cri"
)

// Options adapt the suite to a runtime.
type Options struct {
	// Image is a present image that contains busybox.
	Image string
	// CgroupParent is the parent cgroup of the sandboxes, "" for none.
	CgroupParent string
	// Timeout limits each test; 0 means one minute.
	Timeout time.Duration
}

// suite is the state of one test.
type suite struct {
	*testing.T
	rt     cri.Runtime
	images cri.Images
	opts   Options
	ctx    context.Context
	dir    string
	wake   chan struct{}
}

var serial atomic.Int64

// Run runs the suite against a runtime.
func Run(t *testing.T, rt cri.Runtime, images cri.Images, opts Options) {
	opts.Timeout = cmp.Or(opts.Timeout, time.Minute)
	for _, c := range []struct {
		name string
		test func(*suite)
	}{
		{"Version", testVersion},
		{"Sandbox", testSandbox},
		{"SandboxNames", testSandboxNames},
		{"Container", testContainer},
		{"ExitCodes", testExitCodes},
		{"Stop", testStop},
		{"StartError", testStartError},
		{"Exec", testExec},
		{"EnvAndMounts", testEnvAndMounts},
		{"Logs", testLogs},
		{"Events", testEvents},
		{"NotFound", testNotFound},
		{"Images", testImages},
		{"Streams", testStreams},
		{"Stats", testStats},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(context.Background(), opts.Timeout)
			defer cancel()
			s := &suite{T: t, rt: rt, images: images, opts: opts, ctx: ctx, dir: t.TempDir(), wake: make(chan struct{}, 1)}
			defer s.follow()()
			c.test(s)
		})
	}
}

// follow subscribes to the runtime's events, which wake await. It returns a function that
// unsubscribes.
func (s *suite) follow() func() {
	ctx, cancel := context.WithCancel(s.ctx)
	ready, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		s.rt.Events(ctx, func() { close(ready) }, func(*runtimeapi.ContainerEventResponse) {
			chans.Notify(s.wake)
		})
	}()
	select {
	case <-ready:
	case <-done:
		s.Fatal("Events returned before it had subscribed")
	}
	return func() { cancel(); <-done }
}

// await waits until ok returns true. It calls ok after every event and at regular intervals.
func (s *suite) await(what string, ok func() bool) {
	s.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-s.wake:
		case <-tick.C:
		case <-s.ctx.Done():
			s.Fatalf("timed out waiting for %s", what)
		}
	}
}

// sandbox runs a sandbox and removes it when the test ends.
func (s *suite) sandbox() (string, *runtimeapi.PodSandboxConfig) {
	s.Helper()
	n := serial.Add(1)
	name := fmt.Sprintf("critest-%d-%d", os.Getpid(), n)
	mode := runtimeapi.NamespaceMode_POD
	cfg := &runtimeapi.PodSandboxConfig{
		Metadata:     &runtimeapi.PodSandboxMetadata{Name: name, Namespace: "critest", Uid: name + "-uid"},
		Hostname:     name,
		LogDirectory: filepath.Join(s.dir, name),
		Labels:       map[string]string{"io.kubernetes.pod.uid": name + "-uid", "io.kubernetes.pod.name": name, "io.kubernetes.pod.namespace": "critest"},
		Annotations:  map[string]string{"example.org/note": "a note"},
		Linux: &runtimeapi.LinuxPodSandboxConfig{CgroupParent: s.opts.CgroupParent, SecurityContext: &runtimeapi.LinuxSandboxSecurityContext{
			NamespaceOptions: &runtimeapi.NamespaceOption{Network: mode, Pid: runtimeapi.NamespaceMode_CONTAINER},
		}},
	}
	resp, err := s.rt.RunPodSandbox(s.ctx, &runtimeapi.RunPodSandboxRequest{Config: cfg})
	if err != nil {
		s.Fatalf("RunPodSandbox: %v", err)
	}
	s.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if _, err := s.rt.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: resp.PodSandboxId}); err != nil {
			s.Errorf("StopPodSandbox during cleanup: %v", err)
		}
		if _, err := s.rt.RemovePodSandbox(ctx, &runtimeapi.RemovePodSandboxRequest{PodSandboxId: resp.PodSandboxId}); err != nil {
			s.Errorf("RemovePodSandbox during cleanup: %v", err)
		}
	})
	return resp.PodSandboxId, cfg
}

// container creates a container that runs argv.
func (s *suite) container(sandbox string, cfg *runtimeapi.PodSandboxConfig, name string, argv ...string) string {
	s.Helper()
	return s.create(sandbox, cfg, s.config(name, argv...))
}

func (s *suite) config(name string, argv ...string) *runtimeapi.ContainerConfig {
	mode := runtimeapi.NamespaceMode_POD
	return &runtimeapi.ContainerConfig{
		Metadata: &runtimeapi.ContainerMetadata{Name: name}, Image: &runtimeapi.ImageSpec{Image: s.opts.Image},
		Command: argv, LogPath: name + ".log",
		Labels: map[string]string{"io.kubernetes.container.name": name}, Annotations: map[string]string{"io.kubernetes.container.restartCount": "0"},
		Linux: &runtimeapi.LinuxContainerConfig{Resources: &runtimeapi.LinuxContainerResources{CpuShares: 2, OomScoreAdj: 1000}, SecurityContext: &runtimeapi.LinuxContainerSecurityContext{
			NamespaceOptions: &runtimeapi.NamespaceOption{Network: mode, Pid: runtimeapi.NamespaceMode_CONTAINER},
		}},
	}
}

func (s *suite) create(sandbox string, cfg *runtimeapi.PodSandboxConfig, c *runtimeapi.ContainerConfig) string {
	s.Helper()
	resp, err := s.rt.CreateContainer(s.ctx, &runtimeapi.CreateContainerRequest{PodSandboxId: sandbox, Config: c, SandboxConfig: cfg})
	if err != nil {
		s.Fatalf("CreateContainer: %v", err)
	}
	return resp.ContainerId
}

func (s *suite) start(id string) {
	s.Helper()
	if _, err := s.rt.StartContainer(s.ctx, &runtimeapi.StartContainerRequest{ContainerId: id}); err != nil {
		s.Fatalf("StartContainer: %v", err)
	}
}

func (s *suite) status(id string) *runtimeapi.ContainerStatus {
	s.Helper()
	resp, err := s.rt.ContainerStatus(s.ctx, &runtimeapi.ContainerStatusRequest{ContainerId: id})
	if err != nil {
		s.Fatalf("ContainerStatus: %v", err)
	}
	return resp.Status
}

// exited waits until the container has exited.
func (s *suite) exited(id string) *runtimeapi.ContainerStatus {
	s.Helper()
	var last *runtimeapi.ContainerStatus
	s.await("the container to exit", func() bool {
		last = s.status(id)
		return last.State == runtimeapi.ContainerState_CONTAINER_EXITED
	})
	return last
}

func (s *suite) code(what string, err error, want codes.Code) {
	s.Helper()
	if status.Code(err) != want {
		s.Errorf("%s: error %v, want code %s", what, err, want)
	}
}

// logLines waits until a log has n lines and returns them as "stream text".
func (s *suite) logLines(path string, n int) []string {
	s.Helper()
	var out []string
	s.await("the log", func() bool {
		out = nil
		data, err := os.ReadFile(path)
		if err != nil {
			return false
		}
		for line := range strings.Lines(string(data)) {
			fields := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 4)
			if len(fields) != 4 {
				s.Fatalf("log line %q is not in CRI's log format", line)
			}
			if _, err := time.Parse(time.RFC3339Nano, fields[0]); err != nil {
				s.Fatalf("log line %q: %v", line, err)
			}
			if fields[2] != "F" {
				s.Fatalf("log line %q is not tagged as full", line)
			}
			out = append(out, fields[1]+" "+fields[3])
		}
		return len(out) >= n
	})
	return out
}
