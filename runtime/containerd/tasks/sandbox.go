package tasks

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	apievents "github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
)

// NoProcessAnnotation marks a sandbox whose containers do not need its process, because they share no
// PID namespace with it. The specification of a sandbox does not tell.
const NoProcessAnnotation = "skiff.sandbox.no-process"

// The annotations that CRI puts into specifications.
const (
	typeAnnotation      = "io.kubernetes.cri.container-type"
	sandboxIDAnnotation = "io.kubernetes.cri.sandbox-id"
)

var errNoProcess = fmt.Errorf("the sandbox has no process: %w", errdefs.ErrNotImplemented)

// sandbox is the task of a pod's sandbox that only consists of namespaces. Its PID is 0.
type sandbox struct {
	runtime *Runtime
	bundle  bundle
	// namespaces is as in record.
	namespaces map[specs.LinuxNamespaceType]string
	exited     chan struct{}

	mu sync.Mutex
	// spec is only set before the start.
	spec *specs.Spec
	exit runtime.Exit
}

// needsNoProcess reports whether a task can be a sandbox without a process. runc runs the others, and
// refuses those with sysctls that would change the host.
func needsNoProcess(spec *specs.Spec) bool {
	_, marked := spec.Annotations[NoProcessAnnotation]
	if !marked || spec.Annotations[typeAnnotation] != "sandbox" || spec.Hooks != nil {
		return false
	}
	has := namespacesOf(spec)
	if _, ok := has[specs.UserNamespace]; ok {
		return false
	}
	for name := range spec.Linux.Sysctl {
		if _, ok := has[namespaceOfSysctl(name)]; !ok {
			return false
		}
	}
	path, ok := has[specs.NetworkNamespace]
	return !ok || path != ""
}

// namespacesOf returns the paths of the namespaces that are not the host's, "" for new ones.
func namespacesOf(spec *specs.Spec) map[specs.LinuxNamespaceType]string {
	paths := map[specs.LinuxNamespaceType]string{}
	for _, ns := range spec.Linux.Namespaces {
		paths[ns.Type] = ns.Path
	}
	return paths
}

func (r *Runtime) newSandbox(b bundle, spec *specs.Spec) *sandbox {
	has := namespacesOf(spec)
	paths := map[specs.LinuxNamespaceType]string{specs.NetworkNamespace: has[specs.NetworkNamespace]}
	for _, kind := range []specs.LinuxNamespaceType{specs.IPCNamespace, specs.UTSNamespace, specs.PIDNamespace} {
		if _, own := has[kind]; !own {
			paths[kind] = ""
		} else if kind != specs.PIDNamespace { // which cannot exist without a process
			paths[kind] = b.path(string(kind))
		}
	}
	return &sandbox{runtime: r, bundle: b, namespaces: paths, spec: spec, exited: make(chan struct{})}
}

// loadSandbox returns nil if a namespace is gone.
func (r *Runtime) loadSandbox(b bundle, rec record) task {
	for _, path := range rec.Namespaces {
		if path != "" && !isNamespace(path) {
			return nil
		}
	}
	return &sandbox{runtime: r, bundle: b, namespaces: rec.Namespaces, exited: make(chan struct{})}
}

// join puts a container into the namespaces of the sandbox. CRI refers to them by the sandbox's PID.
func (s *sandbox) join(spec *specs.Spec) error {
	list := spec.Linux.Namespaces[:0]
	for _, ns := range spec.Linux.Namespaces {
		if ns.Path == "/proc/0/ns/"+procName(ns.Type) {
			var ok bool
			if ns.Path, ok = s.namespaces[ns.Type]; !ok {
				return fmt.Errorf("the sandbox has no %s namespace to share: %w", ns.Type, errdefs.ErrFailedPrecondition)
			}
			if ns.Path == "" {
				continue // the host's
			}
		}
		list = append(list, ns)
	}
	spec.Linux.Namespaces = list
	return nil
}

// Start implements runtime.Process.
func (s *sandbox) Start(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spec == nil || chans.IsClosed(s.exited) {
		return fmt.Errorf("the sandbox was started before: %w", errdefs.ErrFailedPrecondition)
	}
	err := s.bundle.create(s.spec)
	if err == nil {
		err = createNamespaces(s.namespaces, s.spec.Hostname, s.spec.Linux.Sysctl)
	}
	if err == nil {
		err = writeJSON(s.bundle.path(recordFile), record{Namespaces: s.namespaces})
	}
	if err != nil {
		s.stop(startFailure)
		return err
	}
	s.spec = nil
	s.runtime.publish(runtime.TaskStartEventTopic, &apievents.TaskStart{ContainerID: s.ID()})
	return nil
}

// stop needs the lock.
func (s *sandbox) stop(code uint32) {
	s.exit = runtime.Exit{Status: code, Timestamp: time.Now()}
	close(s.exited)
}

// Kill implements runtime.Process. The signals that end a pause container end the sandbox.
func (s *sandbox) Kill(_ context.Context, signal uint32, _ bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if chans.IsClosed(s.exited) {
		return errFinished
	}
	if !slices.Contains([]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT}, syscall.Signal(signal)) {
		return nil
	}
	if err := atomicfile.Remove(s.bundle.path(recordFile)); err != nil {
		return err
	}
	s.stop(0)
	s.runtime.publishExit(s.ID(), s.ID(), s.exit)
	return nil
}

func (s *sandbox) delete(context.Context) (*runtime.Exit, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !chans.IsClosed(s.exited) {
		if s.spec == nil {
			return nil, fmt.Errorf("the sandbox is running: %w", errdefs.ErrFailedPrecondition)
		}
		s.stop(startFailure)
	}
	return new(s.exit), s.bundle.remove()
}

// State implements runtime.Process.
func (s *sandbox) State(context.Context) (runtime.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case chans.IsClosed(s.exited):
		return runtime.State{Status: runtime.StoppedStatus, ExitStatus: s.exit.Status, ExitedAt: s.exit.Timestamp}, nil
	case s.spec != nil:
		return runtime.State{Status: runtime.CreatedStatus}, nil
	}
	return runtime.State{Status: runtime.RunningStatus}, nil
}

// Wait implements runtime.Process.
func (s *sandbox) Wait(ctx context.Context) (*runtime.Exit, error) {
	select {
	case <-s.exited:
		return new(s.exit), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// The remaining methods of runtime.Task.

func (s *sandbox) ID() string                                           { return s.bundle.id }
func (s *sandbox) Namespace() string                                    { return s.runtime.cfg.Namespace }
func (s *sandbox) PID(context.Context) (uint32, error)                  { return 0, nil }
func (s *sandbox) Pids(context.Context) ([]runtime.ProcessInfo, error)  { return nil, nil }
func (s *sandbox) Stats(context.Context) (*types.Any, error)            { return nil, errNoCgroup }
func (s *sandbox) CloseIO(context.Context) error                        { return nil }
func (s *sandbox) ResizePty(context.Context, runtime.ConsoleSize) error { return nil }
func (s *sandbox) Pause(context.Context) error                          { return errNoProcess }
func (s *sandbox) Resume(context.Context) error                         { return errNoProcess }
func (s *sandbox) Checkpoint(context.Context, string, *types.Any) error { return errNoProcess }

func (s *sandbox) Update(context.Context, *types.Any, map[string]string) error { return nil }

func (s *sandbox) Exec(context.Context, string, runtime.ExecOpts) (runtime.ExecProcess, error) {
	return nil, errNoProcess
}

func (s *sandbox) Process(context.Context, string) (runtime.ExecProcess, error) {
	return nil, fmt.Errorf("the sandbox has no process: %w", errdefs.ErrNotFound)
}
