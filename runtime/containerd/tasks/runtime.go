package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	apievents "github.com/containerd/containerd/api/events"
	apitypes "github.com/containerd/containerd/api/types"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/identifiers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/protobuf"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/opencontainers/runtime-spec/specs-go/features"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"
	"k8s.io/utils/lru"
)

// Config configures a Runtime. Paths are absolute.
type Config struct {
	// Dir holds the bundles. It should be on a tmpfs.
	Dir string
	// Monitor and Runc are executables.
	Monitor, Runc string
	// StageShim creates the executable of the shim for runc. It is called each time before a shim may run.
	StageShim func() (string, error)
	// SystemRunc means that Runc lacks the patches in runtime/runc.
	SystemRunc bool
	// RuncRoot is the option Root of the runtime whose tasks need no shim.
	RuncRoot string
	// Namespace is the containerd namespace of CRI.
	Namespace string
	Events    events.Publisher
	Logger    *slog.Logger
}

// Shims is containerd's own task runtime.
type Shims interface {
	runtime.PlatformRuntime
	// PluginInfo returns the features of an OCI runtime.
	PluginInfo(ctx context.Context, request any) (any, error)
}

// Runtime is a task runtime of containerd.
type Runtime struct {
	Shims
	cfg Config
	// filters has compiled seccomp filters by the hashes of their profiles.
	filters   *lru.Cache
	compiling singleflight.Group
	// execs is the weight of those of all containers.
	execs atomic.Int32

	mu    sync.Mutex
	tasks map[string]task
}

// task is a container or a sandbox.
type task interface {
	runtime.Task
	// delete removes everything of a task that does not run. It can be repeated after an error.
	delete(context.Context) (*runtime.Exit, error)
}

// New returns a Runtime with the tasks that an earlier one has left in cfg.Dir.
func New(ctx context.Context, cfg Config, shims Shims) (*Runtime, error) {
	// Others must be able to pass, because runc needs that for user namespaces.
	if err := os.MkdirAll(cfg.Dir, 0o711); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	r := &Runtime{Shims: shims, cfg: cfg, filters: lru.New(maxFilters), tasks: map[string]task{}}
	var group errgroup.Group
	group.SetLimit(32) // some wait for their runc
	for _, e := range entries {
		group.Go(func() error { return r.load(ctx, r.bundle(e.Name())) })
	}
	// A running container that was not loaded would be started a second time.
	return r, group.Wait()
}

func (r *Runtime) bundle(id string) bundle { return bundle{id, filepath.Join(r.cfg.Dir, id)} }

// load takes over the task of a bundle, or removes the bundle if the task has never run.
func (r *Runtime) load(ctx context.Context, b bundle) error {
	rec, err := b.readRecord()
	var t task
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = nil
	case err == nil && rec.Namespaces != nil:
		t = r.loadSandbox(b, rec)
	case err == nil:
		t, err = r.loadContainer(ctx, b, rec)
	}
	if err != nil {
		return fmt.Errorf("load task %s: %w", b.id, err)
	}
	if t != nil {
		r.add(t)
	} else if err := b.remove(); err != nil {
		r.cfg.Logger.Warn("cannot remove the files of a container", "container", b.id, "err", err)
	}
	return nil
}

func (r *Runtime) add(t task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tasks[t.ID()] = t
}

func (r *Runtime) isCRI(ctx context.Context) bool {
	namespace, _ := namespaces.Namespace(ctx)
	return namespace == r.cfg.Namespace
}

// find returns a task that has no shim, or nil.
func (r *Runtime) find(ctx context.Context, id string) task {
	if !r.isCRI(ctx) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tasks[id]
}

// Create implements runtime.PlatformRuntime.
func (r *Runtime) Create(ctx context.Context, id string, opts runtime.CreateOpts) (runtime.Task, error) {
	runc := runcOptions(opts.TaskOptions, opts.RuntimeOptions)
	if !r.isCRI(ctx) || runc.GetRoot() != r.cfg.RuncRoot || opts.Checkpoint != "" || !usesFIFOs(opts.IO) {
		if _, err := r.cfg.StageShim(); err != nil {
			return nil, err
		}
		t, err := r.Shims.Create(ctx, id, opts)
		return t, shorten(err)
	}
	if err := identifiers.Validate(id); err != nil {
		return nil, err
	}
	var spec specs.Spec
	if err := typeurl.UnmarshalTo(opts.Spec, &spec); err != nil || spec.Linux == nil {
		return nil, errors.Join(fmt.Errorf("the task has no specification for Linux: %w", errdefs.ErrInvalidArgument), err)
	}
	var t task
	if needsNoProcess(&spec) {
		t = r.newSandbox(r.bundle(id), &spec)
	} else {
		var err error
		if t, err = r.createContainer(ctx, r.bundle(id), &spec, opts, runc); err != nil {
			return nil, err
		}
	}
	r.add(t)
	r.publish(runtime.TaskCreateEventTopic, &apievents.TaskCreate{ContainerID: id, Bundle: r.bundle(id).dir})
	return t, nil
}

// PluginInfo implements Shims. CRI asks at each start, and the shim would only pass on what runc says.
func (r *Runtime) PluginInfo(ctx context.Context, request any) (any, error) {
	if req, _ := request.(*apitypes.RuntimeRequest); runcOptions(req.GetOptions()).GetRoot() != r.cfg.RuncRoot {
		if _, err := r.cfg.StageShim(); err != nil {
			return nil, err
		}
		return r.Shims.PluginInfo(ctx, request)
	}
	var supported features.Features
	out, err := runcCommand(ctx, r.cfg.Runc, "features").Output()
	if err == nil {
		err = json.Unmarshal(out, &supported)
	}
	if err != nil {
		return nil, fmt.Errorf("get the features of runc: %w", err)
	}
	encoded, err := typeurl.MarshalAnyToProto(&supported)
	return &apitypes.RuntimeInfo{Features: encoded}, err
}

// runcOptions returns the first options that are set, or nil if they are not for runc.
func runcOptions(candidates ...typeurl.Any) *options.Options {
	for _, encoded := range candidates {
		if encoded != nil && encoded.GetValue() != nil {
			decoded, _ := typeurl.UnmarshalAny(encoded) // another runtime's type may be unknown
			o, _ := decoded.(*options.Options)
			return o
		}
	}
	return nil
}

// Get implements runtime.PlatformRuntime.
func (r *Runtime) Get(ctx context.Context, id string) (runtime.Task, error) {
	if t := r.find(ctx, id); t != nil {
		return t, nil
	}
	return r.Shims.Get(ctx, id)
}

// Tasks implements runtime.PlatformRuntime.
func (r *Runtime) Tasks(ctx context.Context, all bool) ([]runtime.Task, error) {
	list, err := r.Shims.Tasks(ctx, all)
	if err != nil || !all && !r.isCRI(ctx) {
		return list, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tasks {
		list = append(list, t)
	}
	return list, nil
}

// Delete implements runtime.PlatformRuntime.
func (r *Runtime) Delete(ctx context.Context, id string) (*runtime.Exit, error) {
	t := r.find(ctx, id)
	if t == nil {
		return r.Shims.Delete(ctx, id)
	}
	exit, err := t.delete(ctx)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	delete(r.tasks, id)
	r.mu.Unlock()
	r.publish(runtime.TaskDeleteEventTopic, &apievents.TaskDelete{
		ContainerID: id, Pid: exit.Pid, ExitStatus: exit.Status, ExitedAt: protobuf.ToTimestamp(exit.Timestamp),
	})
	return exit, nil
}

// publish sends an event to CRI, and to the clients of containerd's socket.
func (r *Runtime) publish(topic string, event events.Event) {
	if err := r.cfg.Events.Publish(namespaces.WithNamespace(context.Background(), r.cfg.Namespace), topic, event); err != nil {
		r.cfg.Logger.Debug("cannot publish an event of a container", "topic", topic, "err", err)
	}
}

func (r *Runtime) publishExit(container, process string, exit runtime.Exit) {
	r.publish(runtime.TaskExitEventTopic, &apievents.TaskExit{
		ContainerID: container, ID: process, Pid: exit.Pid, ExitStatus: exit.Status, ExitedAt: protobuf.ToTimestamp(exit.Timestamp),
	})
}
