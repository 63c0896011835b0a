package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	apievents "github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/identifiers"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skiff/internal/chans"
	"skiff/internal/host/memory"
)

const (
	processFile = "process.json"
	// An exec takes execMemory and a dozen files outside of its container, also after its client has gone. While a
	// node has maxExecs of them, each container can only have fewExecs, which is enough for its probes.
	execMemory, fewExecs = 1 << 20, 4
	// execStartTimeout ends a start that hangs. CRI does not notice meanwhile that its client has gone.
	execStartTimeout = 2 * time.Minute
)

// maxExecs is as many as fit into an eighth of the memory.
func maxExecs() int { return int(min(500, memory.Total()/8/execMemory)) }

// execProcess is a further process in a container. It is not loaded again after a restart.
type execProcess struct {
	*process
	container *container
	spec      *specs.Process
	// weight is the number of execs that it counts as. Each has several copies of the container's variables on the heap.
	weight int32
}

// Exec implements runtime.Task.
func (c *container) Exec(_ context.Context, id string, opts runtime.ExecOpts) (runtime.ExecProcess, error) {
	if err := identifiers.Validate(id); err != nil {
		return nil, err
	}
	if !usesFIFOs(opts.IO) {
		return nil, fmt.Errorf("the streams of a process in a pod must be FIFOs: %w", errdefs.ErrNotImplemented)
	}
	e := &execProcess{process: newProcess(id, c.bundle.path(execDir, id), &stdio{IO: opts.IO, owner: c.record.Owner}), container: c, spec: &specs.Process{}}
	if err := json.Unmarshal(opts.Spec.GetValue(), e.spec); err != nil {
		return nil, fmt.Errorf("read the specification of the process: %w", err)
	}
	e.spec.Terminal, e.weight = opts.IO.Terminal, int32(1+4*len(opts.Spec.GetValue())/execMemory)

	c.execMu.Lock()
	defer c.execMu.Unlock()
	switch {
	case !chans.IsClosed(c.started) || chans.IsClosed(c.exited):
		return nil, fmt.Errorf("cannot exec in a container that is not running: %w", errdefs.ErrFailedPrecondition)
	case c.execs[id] != nil:
		return nil, fmt.Errorf("process %s: %w", id, errdefs.ErrAlreadyExists)
	case len(c.execs) >= fewExecs && int(c.runtime.execs.Load()) >= maxExecs():
		return nil, fmt.Errorf("the container is already running %d commands, and the node has no room for more; end some: %w", len(c.execs), errdefs.ErrResourceExhausted)
	case c.execs == nil:
		c.execs = map[string]*execProcess{}
	}
	c.execs[id] = e
	c.runtime.execs.Add(e.weight)
	c.runtime.publish(runtime.TaskExecAddedEventTopic, &apievents.TaskExecAdded{ContainerID: c.id, ExecID: id})
	return e, nil
}

// Process implements runtime.Task.
func (c *container) Process(_ context.Context, id string) (runtime.ExecProcess, error) {
	c.execMu.Lock()
	defer c.execMu.Unlock()
	if e := c.execs[id]; e != nil {
		return e, nil
	}
	return nil, fmt.Errorf("process %s: %w", id, errdefs.ErrNotFound)
}

// closeExecs forgets the processes of a deleted container. Those that have started end by themselves.
func (c *container) closeExecs() {
	c.execMu.Lock()
	defer c.execMu.Unlock()
	for _, e := range c.execs {
		if e.abandon(); !chans.IsClosed(e.started) {
			e.currentMonitor().Abort() // runc is not in the container
		}
		e.stdio.endInput()
		c.runtime.execs.Add(-e.weight)
	}
	c.execs = nil
}

// Start implements runtime.Process.
func (e *execProcess) Start(ctx context.Context) error {
	c, path := e.container, filepath.Join(e.dir, processFile)
	if err := e.prepare(path); err != nil {
		e.abandon()
		return err
	}
	defer os.Remove(path) // it has all variables, and a container can have hundreds of execs
	ctx, cancel := context.WithTimeout(ctx, execStartTimeout)
	defer cancel()
	if err := e.start(ctx, c.runtime, e, "exec", "--process", path, c.id); err != nil {
		return err
	}
	c.runtime.publish(runtime.TaskExecStartedEventTopic, &apievents.TaskExecStarted{ContainerID: c.id, ExecID: e.id, Pid: uint32(e.pid)})
	return nil
}

// prepare creates the directory of the process, unless the bundle has been removed.
func (e *execProcess) prepare(specPath string) error {
	_ = os.Mkdir(filepath.Dir(e.dir), 0o700) // the next call reports a failure
	if err := os.Mkdir(e.dir, 0o700); err != nil {
		return err
	}
	if c := e.container; c.runtime.cfg.SystemRunc {
		var spec specs.Spec
		if err := readJSON(c.bundle.path(specFile), &spec); err != nil {
			return err
		}
		setHome(e.spec, c.bundle.path(rootfsDir), spec.Mounts)
	}
	return writeJSON(specPath, e.spec)
}

// Kill implements runtime.Process. SIGKILL also ends the children of a command that still runs, which would
// otherwise pile up if a probe times out each time. runc makes each process the leader of a group.
func (e *execProcess) Kill(ctx context.Context, signal uint32, all bool) error {
	if syscall.Signal(signal) == syscall.SIGKILL && chans.IsClosed(e.started) && e.process.Kill(ctx, 0, false) == nil {
		if syscall.Kill(-e.pid, syscall.SIGKILL) == nil {
			return nil
		}
	}
	return e.process.Kill(ctx, signal, all)
}

// undoStart has nothing to do: whatever runc has left ends with the container.
func (e *execProcess) undoStart() {}

func (e *execProcess) beforeExit(exit runtime.Exit) {
	e.container.runtime.publishExit(e.container.id, e.id, exit)
}

// Delete implements runtime.ExecProcess.
func (e *execProcess) Delete(ctx context.Context) (*runtime.Exit, error) {
	exit, err := e.end(ctx)
	if err != nil {
		return nil, err
	}
	e.stdio.close()
	c := e.container
	c.execMu.Lock()
	if c.execs[e.id] == e {
		delete(c.execs, e.id)
		c.runtime.execs.Add(-e.weight)
	}
	c.execMu.Unlock()
	return exit, os.RemoveAll(e.dir)
}
