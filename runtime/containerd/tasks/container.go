package tasks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	apievents "github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skiff/internal/chans"
	"skiff/runtime/monitor"
)

const (
	// loadTimeout is how long a container that an earlier daemon was starting may delay this one.
	loadTimeout = 10 * time.Second
	// cleanupTimeout limits the removal of what a failed start has left.
	cleanupTimeout = 30 * time.Second
	// unknownStatus is the only one in which containerd's client deletes a task without waiting for its output.
	unknownStatus runtime.Status = 0
)

// container is a task that runc runs.
type container struct {
	*process
	runtime *Runtime
	bundle  bundle
	record  record
	paused  atomic.Bool
	// awaited is set once somebody waits for the exit. outputHeld is set if the output has outlived the container.
	awaited, outputHeld atomic.Bool
	// deleting serializes deletions.
	deleting sync.Mutex
	// mayExit is done when the exit of a loaded container may become visible. It is nil for others.
	mayExit   context.Context
	allowExit func()

	execMu sync.Mutex
	execs  map[string]*execProcess
}

func (r *Runtime) newContainer(b bundle, rec record) *container {
	return &container{process: newProcess(b.id, b.dir, &stdio{IO: rec.IO, owner: rec.Owner, durable: true}), runtime: r, bundle: b, record: rec}
}

// createContainer only prepares the bundle. Start then needs one call of runc, not two.
func (r *Runtime) createContainer(ctx context.Context, b bundle, spec *specs.Spec, opts runtime.CreateOpts, runc *options.Options) (*container, error) {
	if s, ok := r.find(ctx, spec.Annotations[sandboxIDAnnotation]).(*sandbox); ok {
		if err := s.join(spec); err != nil {
			return nil, err
		}
	}
	spec.Linux.Seccomp = r.precompile(ctx, spec.Linux.Seccomp)
	rec := record{
		IO: opts.IO, Owner: owner{int(runc.IoUid), int(runc.IoGid)}, Cgroup: spec.Linux.CgroupsPath,
		SharesPIDs: !slices.Contains(spec.Linux.Namespaces, specs.LinuxNamespace{Type: specs.PIDNamespace}),
	}
	err := b.create(spec)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("task %s: %w", b.id, errdefs.ErrAlreadyExists)
	}
	if err == nil {
		err = b.mountRootfs(opts.Rootfs, spec.Annotations[sandboxIDAnnotation] != "") // CRI starts a container only once
	}
	if err == nil {
		if r.cfg.SystemRunc {
			setHome(spec.Process, b.path(rootfsDir), spec.Mounts)
		}
		err = errors.Join(writeJSON(b.path(specFile), spec), writeJSON(b.path(recordFile), rec))
	}
	if err != nil {
		return nil, errors.Join(err, b.remove())
	}
	return r.newContainer(b, rec), nil
}

// loadContainer returns nil if the container has not started. CRI can then try again.
func (r *Runtime) loadContainer(ctx context.Context, b bundle, rec record) (task, error) {
	c := r.newContainer(b, rec)
	// Further processes have lost their clients. Their monitors exit with them.
	if err := os.RemoveAll(b.path(execDir)); err != nil {
		return nil, err
	}
	c.stdio.reopen() // first, because the monitor may exit as soon as it has a client
	m, input, err := monitor.Open(b.dir, c.hasProcess)
	if err != nil {
		c.stdio.close()
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		return nil, err
	}
	c.monitor = m
	c.stdio.resume(input)
	// CRI only reads the last output, and only looks for an OOM kill, if it sees the container exit.
	c.mayExit, c.allowExit = context.WithTimeout(context.Background(), drainTimeout)
	go c.watch(c)
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	c.awaitStart(ctx)
	switch {
	case !chans.IsClosed(c.started): // runc hangs in the kernel
	case c.startErr != nil:
		return nil, nil
	case !c.monitor.Running() && !c.stdio.hasUnreadOutput() && !c.wasOOMKilled():
		c.allowExit()
		<-c.exited
	}
	return c, nil
}

// Namespace implements runtime.Task.
func (c *container) Namespace() string { return c.runtime.cfg.Namespace }

// PID implements runtime.Task. It is 0 before the start.
func (c *container) PID(ctx context.Context) (uint32, error) {
	s, err := c.State(ctx)
	return s.Pid, err
}

// State implements runtime.Process.
func (c *container) State(ctx context.Context) (runtime.State, error) {
	s, err := c.process.State(ctx)
	if s.Status == runtime.RunningStatus && c.paused.Load() {
		s.Status = runtime.PausedStatus
	}
	if s.Status == runtime.StoppedStatus && c.outputHeld.Load() {
		s.Status = unknownStatus
	}
	return s, err
}

// Start implements runtime.Process.
func (c *container) Start(ctx context.Context) error {
	if err := c.start(ctx, c.runtime, c, "run", "--bundle", c.dir, c.id); err != nil {
		return err
	}
	c.runtime.publish(runtime.TaskStartEventTopic, &apievents.TaskStart{ContainerID: c.id, Pid: uint32(c.pid)})
	return nil
}

// undoStart cannot wait for the deletion: CRI first waits until no process has the output open.
func (c *container) undoStart() {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if err := c.forceDelete(ctx); err != nil {
		c.runtime.cfg.Logger.Debug("cannot clean up after a failed start", "container", c.id, "err", err) // the deletion tries again
	}
}

// Wait implements runtime.Process.
func (c *container) Wait(ctx context.Context) (*runtime.Exit, error) {
	c.awaited.Store(true)
	if c.mayExit != nil {
		c.allowExit()
	}
	return c.process.Wait(ctx)
}

func (c *container) beforeExit(exit runtime.Exit) {
	if c.mayExit != nil {
		<-c.mayExit.Done()
	}
	c.endOutput(c.mayExit == nil || c.awaited.Load())
	if exit.Status != 0 && c.wasOOMKilled() {
		c.runtime.publish(runtime.TaskOOMEventTopic, &apievents.TaskOOM{ContainerID: c.id})
	}
	c.runtime.publishExit(c.id, c.id, exit)
}

// Kill implements runtime.Process.
func (c *container) Kill(ctx context.Context, signal uint32, all bool) error {
	endsAll := syscall.Signal(signal) == syscall.SIGKILL && !c.record.SharesPIDs
	if syscall.Signal(signal) == syscall.SIGKILL {
		c.killIfFrozen()
	}
	if all && !endsAll && !c.isEmpty(ctx) {
		err := c.runtime.runc(ctx, nil, "kill", "--all", c.id, strconv.Itoa(int(signal)))
		if err == nil || !c.isEmpty(ctx) {
			return err
		}
	}
	return c.process.Kill(ctx, signal, false)
}

func (c *container) isEmpty(ctx context.Context) bool {
	pids, err := c.Pids(ctx)
	return err == nil && len(pids) == 0
}

// Pause implements runtime.Task.
func (c *container) Pause(ctx context.Context) error { return c.setPaused(ctx, "pause", true) }

// Resume implements runtime.Task.
func (c *container) Resume(ctx context.Context) error { return c.setPaused(ctx, "resume", false) }

func (c *container) setPaused(ctx context.Context, command string, paused bool) error {
	err := c.runtime.runc(ctx, nil, command, c.id)
	if err == nil {
		c.paused.Store(paused)
	}
	return err
}

// Update implements runtime.Task.
func (c *container) Update(ctx context.Context, resources *types.Any, _ map[string]string) error {
	if chans.IsClosed(c.exited) {
		return errFinished
	}
	return c.runtime.runc(ctx, bytes.NewReader(resources.GetValue()), "update", "--resources", "-", c.id)
}

// Checkpoint implements runtime.Task.
func (c *container) Checkpoint(context.Context, string, *types.Any) error {
	return fmt.Errorf("the embedded runc has no CRIU: %w", errdefs.ErrNotImplemented)
}

func (c *container) delete(ctx context.Context) (*runtime.Exit, error) {
	c.deleting.Lock()
	defer c.deleting.Unlock()
	exit, err := c.end(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.destroy(ctx); err != nil {
		return nil, err
	}
	c.stdio.close()
	c.closeExecs()
	return exit, c.bundle.remove()
}

// destroy removes what runc has made for the container. Usually, that is an empty cgroup and a small directory. A process
// of runc for each would fill a small box when many containers end at once.
func (c *container) destroy(ctx context.Context) error {
	var spec struct{ Hooks *specs.Hooks }
	hasHooks := readJSON(c.bundle.path(specFile), &spec) != nil || spec.Hooks != nil && len(spec.Hooks.Poststop) > 0
	if cfg := c.runtime.cfg; !hasHooks && c.removeEmptyCgroup() {
		return os.RemoveAll(filepath.Join(cfg.RuncRoot, cfg.Namespace, c.id))
	}
	return c.forceDelete(ctx)
}

func (c *container) forceDelete(ctx context.Context) error {
	c.killIfFrozen()
	return c.runtime.runc(ctx, nil, "delete", "--force", c.id)
}
