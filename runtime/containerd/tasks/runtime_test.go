package tasks

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	apitypes "github.com/containerd/containerd/api/types"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
	"github.com/containerd/fifo"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/opencontainers/runtime-spec/specs-go/features"
)

// fakeRunc needs no root. It records its calls, and runs the file command in place of a container's process.
const fakeRunc = `#!/bin/sh
dir=$(dirname "$0")
if [ "$1" = compile-seccomp ]; then echo compile >>"$dir/calls"; grep -q ERRNO && printf filter; exit; fi
if [ "$1" = features ]; then echo '{"mountOptions":["rro"]}'; exit; fi
shift 4
if [ "$1" != --log ]; then echo "$1" >>"$dir/calls"; exit; fi
echo "$3" >>"$dir/calls"
if [ "$(cat "$dir/command")" = hang ]; then echo hanging; exec sleep 600; fi
if [ ! -s "$dir/command" ]; then echo '{"level":"error","msg":"executable file not found"}' >"$2"; exit 1; fi
exec 9<&0
command=$(cat "$dir/command") # now, because the test overwrites it once runc has ended
setsid sh -c "$command" <&9 &
echo $! >"$6"
exec true
`

var errShims = errors.New("passed to the shims")

type fakeShims struct{ Shims }

func (fakeShims) Create(context.Context, string, runtime.CreateOpts) (runtime.Task, error) {
	return nil, errShims
}
func (fakeShims) Get(context.Context, string) (runtime.Task, error)   { return nil, errShims }
func (fakeShims) PluginInfo(context.Context, any) (any, error)        { return nil, errShims }
func (fakeShims) Tasks(context.Context, bool) ([]runtime.Task, error) { return nil, nil }

// fixture is a Runtime with the real monitor.
type fixture struct {
	*Runtime
	t   *testing.T
	ctx context.Context
	dir string

	shimStaged bool

	eventsMu sync.Mutex
	topics   []string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, ctx: namespaces.WithNamespace(t.Context(), "k8s.io"), dir: t.TempDir()}
	f.must(os.WriteFile(filepath.Join(f.dir, "runc"), []byte(fakeRunc), 0o700))
	f.restart()
	return f
}

func (f *fixture) restart() {
	var err error
	f.Runtime, err = New(f.ctx, Config{
		Dir: filepath.Join(f.dir, "tasks"), Monitor: filepath.Join(f.dir, "monitor"), Runc: filepath.Join(f.dir, "runc"),
		RuncRoot: "/own", Namespace: "k8s.io", Events: f, Logger: slog.New(slog.DiscardHandler),
		StageShim: func() (string, error) { f.shimStaged = true; return "", nil },
	}, fakeShims{})
	f.must(err)
}

func (f *fixture) compileMonitor() {
	if _, err := exec.LookPath("gcc"); err != nil {
		f.t.Skip("needs gcc: run scripts/deps")
	}
	if out, err := exec.Command("gcc", "-o", f.cfg.Monitor, "../../monitor/monitor.c").CombinedOutput(); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
}

func (f *fixture) Publish(_ context.Context, topic string, _ events.Event) error {
	f.eventsMu.Lock()
	defer f.eventsMu.Unlock()
	f.topics = append(f.topics, strings.TrimPrefix(topic, "/tasks/"))
	return nil
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) fails(what string, err, want error) {
	f.t.Helper()
	if !errors.Is(err, want) {
		f.t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// expect checks the commands that runc has got and the topics of the events.
func (f *fixture) expect(calls, topics string) {
	f.t.Helper()
	f.eventsMu.Lock()
	defer f.eventsMu.Unlock()
	got, _ := os.ReadFile(filepath.Join(f.dir, "calls")) // missing if there were none
	// A process can exit before its start is published.
	if !slices.Equal(strings.Fields(string(got)), strings.Fields(calls)) || !slices.Equal(slices.Sorted(slices.Values(f.topics)), slices.Sorted(strings.FieldsSeq(topics))) {
		f.t.Errorf("calls %q and events %v, want %q and [%s]", got, f.topics, calls, topics)
	}
}

func (f *fixture) options(spec *specs.Spec, streams runtime.IO) runtime.CreateOpts {
	typeurl.Register(&specs.Spec{}, "types.containerd.io", "opencontainers/runtime-spec", "1", "Spec")
	encoded, err := typeurl.MarshalAny(spec)
	f.must(err)
	runc, err := typeurl.MarshalAny(&options.Options{Root: "/own"})
	f.must(err)
	return runtime.CreateOpts{Spec: encoded, RuntimeOptions: runc, IO: streams}
}

func containerSpec() *specs.Spec {
	return &specs.Spec{Linux: &specs.Linux{CgroupsPath: "/no-such-cgroup", Namespaces: []specs.LinuxNamespace{{Type: specs.PIDNamespace}}}}
}

// client has the ends of a process's FIFOs that CRI has.
type client struct {
	runtime.IO
	in, out io.ReadWriteCloser
}

// prepare sets the command of the next process.
func (f *fixture) prepare(command string) (c client) {
	f.must(os.WriteFile(filepath.Join(f.dir, "command"), []byte(command), 0o600))
	dir := f.t.TempDir()
	open := func(name string, mode int) (string, io.ReadWriteCloser) {
		end, err := fifo.OpenFifo(f.ctx, filepath.Join(dir, name), mode|syscall.O_CREAT|syscall.O_NONBLOCK, 0o600)
		f.must(err)
		f.t.Cleanup(func() { end.Close() })
		return filepath.Join(dir, name), end
	}
	c.Stdin, c.in = open("in", syscall.O_WRONLY)
	c.Stdout, c.out = open("out", syscall.O_RDONLY)
	c.Stderr, _ = open("err", syscall.O_RDONLY)
	return c
}

func (f *fixture) create(id, command string) (runtime.Task, client) {
	c := f.prepare(command)
	task, err := f.Create(f.ctx, id, f.options(containerSpec(), c.IO))
	f.must(err)
	f.t.Cleanup(func() { _ = task.Kill(context.Background(), uint32(syscall.SIGKILL), false) })
	return task, c
}

// expectExit waits for a process.
func (f *fixture) expectExit(p runtime.Process, code uint32) {
	f.t.Helper()
	exit, err := p.Wait(f.ctx)
	f.must(err)
	if state, _ := p.State(f.ctx); exit.Status != code || state.ExitStatus != code || state.Status != runtime.StoppedStatus {
		f.t.Errorf("%+v and %+v, want the exit code %d", exit, state, code)
	}
}

// delete deletes the last task.
func (f *fixture) delete(id string) {
	f.t.Helper()
	_, err := f.Delete(f.ctx, id)
	f.must(err)
	tasks, _ := f.Tasks(f.ctx, true)
	if left, _ := os.ReadDir(f.cfg.Dir); len(left)+len(tasks) > 0 {
		f.t.Errorf("%v and %v are left", left, tasks)
	}
}

func TestContainer(t *testing.T) {
	f := newFixture(t)
	f.compileMonitor()
	task, c := f.create("web", "tr a-z A-Z; exit 3")
	_, err := f.Create(f.ctx, "web", f.options(containerSpec(), c.IO))
	f.fails("a second one", err, errdefs.ErrAlreadyExists)
	f.fails("a signal before the start", task.Kill(f.ctx, uint32(syscall.SIGTERM), false), errdefs.ErrFailedPrecondition)
	f.must(task.Start(f.ctx))
	f.fails("a second start", task.Start(f.ctx), errdefs.ErrFailedPrecondition)
	_, err = f.Delete(f.ctx, "web")
	f.fails("a deletion while it runs", err, errdefs.ErrFailedPrecondition)
	f.must(task.Pause(f.ctx))
	if state, _ := task.State(f.ctx); state.Status != runtime.PausedStatus || state.Pid == 0 {
		t.Errorf("after a pause: %+v", state)
	}
	f.must(task.Resume(f.ctx))

	_, err = io.WriteString(c.in, "hello")
	f.must(errors.Join(err, c.in.Close(), task.CloseIO(f.ctx)))
	if out, _ := io.ReadAll(c.out); string(out) != "HELLO" {
		t.Errorf("the output is %q", out)
	}
	f.expectExit(task, 3)
	f.fails("a signal after the exit", task.Kill(f.ctx, uint32(syscall.SIGTERM), false), errdefs.ErrNotFound)
	f.fails("an update after the exit", task.Update(f.ctx, nil, nil), errdefs.ErrNotFound)
	f.delete("web")
	f.expect("run pause resume delete", "create start exit delete")
}

func TestFailedStart(t *testing.T) {
	f := newFixture(t)
	f.compileMonitor()
	task, _ := f.create("web", "")
	if err := task.Start(f.ctx); err == nil || err.Error() != "OCI runtime run failed: executable file not found" {
		t.Errorf("start: %v", err)
	}
	f.expectExit(task, startFailure)
	f.delete("web")
	f.expect("run delete delete", "create delete")
}

func TestExec(t *testing.T) {
	f := newFixture(t)
	f.compileMonitor()
	task, _ := f.create("web", "exec cat")
	add := func(id, command string) (runtime.ExecProcess, client, error) {
		c := f.prepare(command)
		p, err := task.Exec(f.ctx, id, runtime.ExecOpts{Spec: &types.Any{Value: []byte("{}")}, IO: c.IO})
		return p, c, err
	}
	f.must(task.Start(f.ctx))
	// The command's child holds the output open, until it is killed with it.
	p, c, err := add("probe", "sleep 600 & echo ready; wait")
	f.must(err)
	f.must(p.Start(f.ctx))
	_, err = io.ReadFull(c.out, make([]byte, len("ready\n")))
	f.must(errors.Join(err, p.Kill(f.ctx, uint32(syscall.SIGKILL), false)))
	_, err = io.ReadAll(c.out)
	f.must(err)
	f.expectExit(p, 137)

	_, _, err = add("probe", "true")
	f.fails("the same ID", err, errdefs.ErrAlreadyExists)
	_, _, err = add("../other", "true")
	f.fails("an ID that leaves the bundle", err, errdefs.ErrInvalidArgument)
	_, err = p.Delete(f.ctx)
	f.must(err)
	_, err = task.Process(f.ctx, "probe")
	f.fails("a deleted process", err, errdefs.ErrNotFound)

	f.must(task.Kill(f.ctx, uint32(syscall.SIGTERM), false))
	f.expectExit(task, 143)
	_, _, err = add("late", "true")
	f.fails("after the exit", err, errdefs.ErrFailedPrecondition)
	f.delete("web")
	f.expect("run exec delete", "create start exec-added exec-started exit exit delete")
}

// TestLoad checks which bundles a restart keeps.
func TestLoad(t *testing.T) {
	f := newFixture(t)
	f.create("never-started", "true")
	for id, text := range map[string]string{
		"damaged":           `{"io":`,
		"sandbox":           `{"namespaces":{"network":"/proc/self/ns/net","pid":""}}`,
		"without-namespace": `{"namespaces":{"network":"/dev/null"}}`,
	} {
		f.must(os.Mkdir(f.bundle(id).dir, 0o700))
		f.must(os.WriteFile(f.bundle(id).path(recordFile), []byte(text), 0o600))
	}
	f.must(os.Mkdir(f.bundle("empty").dir, 0o700))
	f.restart()
	task, err := f.Get(f.ctx, "sandbox")
	f.must(err)
	_, err = f.Delete(f.ctx, "sandbox")
	f.fails("a deletion while it runs", err, errdefs.ErrFailedPrecondition)
	f.must(task.Kill(f.ctx, uint32(syscall.SIGTERM), false))
	f.expectExit(task, 0)
	f.delete("sandbox")
}

// TestRemovalKeepsData checks that files in rootfs, which may be a mount that could not be removed, are not deleted.
func TestRemovalKeepsData(t *testing.T) {
	f := newFixture(t)
	f.create("web", "true")
	photo := f.bundle("web").path(rootfsDir, "photo")
	f.must(os.WriteFile(photo, nil, 0o600))
	if _, err := f.Delete(f.ctx, "web"); err == nil {
		t.Error("the deletion reports no error")
	}
	f.must(os.Remove(photo))
	f.delete("web")
}

func TestOtherTasksUseShims(t *testing.T) {
	f := newFixture(t)
	for name, change := range map[string]func(*runtime.CreateOpts){
		"another runtime": func(o *runtime.CreateOpts) { o.TaskOptions = &types.Any{TypeUrl: "kata", Value: []byte{1}} },
		"a checkpoint":    func(o *runtime.CreateOpts) { o.Checkpoint = "/checkpoint" },
		"a log driver":    func(o *runtime.CreateOpts) { o.IO.Stdout = "binary:///bin/logger" },
	} {
		opts := f.options(containerSpec(), runtime.IO{})
		change(&opts)
		_, err := f.Create(f.ctx, "web", opts)
		f.fails(name, err, errShims)
		if !f.shimStaged {
			t.Errorf("%s: the shim was not extracted", name)
		}
		f.shimStaged = false
	}
	if f.create("web", "true"); f.shimStaged {
		t.Error("the shim was extracted for a container that does not need it")
	}
	other := namespaces.WithNamespace(f.ctx, "default")
	_, err := f.Create(other, "web", f.options(containerSpec(), runtime.IO{}))
	f.fails("creation in another namespace", err, errShims)
	_, err = f.Get(other, "web")
	f.fails("the same ID in another namespace", err, errShims)
}

func TestFeatures(t *testing.T) {
	f := newFixture(t)
	own, err := typeurl.MarshalAnyToProto(&options.Options{Root: "/own"})
	f.must(err)
	info, err := f.PluginInfo(f.ctx, &apitypes.RuntimeRequest{Options: own})
	f.must(err)
	var got features.Features
	f.must(typeurl.UnmarshalTo(info.(*apitypes.RuntimeInfo).Features, &got))
	if !slices.Equal(got.MountOptions, []string{"rro"}) || f.shimStaged {
		t.Errorf("the features are %+v, shim extracted: %v", got, f.shimStaged)
	}
	_, err = f.PluginInfo(f.ctx, &apitypes.RuntimeRequest{RuntimePath: "/kata"})
	if f.fails("another runtime", err, errShims); !f.shimStaged {
		t.Error("the shim was not extracted for another runtime")
	}
}

func TestPrecompile(t *testing.T) {
	f := newFixture(t)
	for range 2 {
		if got := f.precompile(f.ctx, &specs.LinuxSeccomp{DefaultAction: specs.ActErrno}); got.ListenerMetadata != "filter" || got.DefaultAction != specs.ActKillProcess {
			t.Errorf("the compiled profile is %+v", got)
		}
	}
	for name, profile := range map[string]*specs.LinuxSeccomp{
		"none":                nil,
		"one that is invalid": {DefaultAction: "nonsense"},
		"one with a listener": {DefaultAction: specs.ActErrno, Syscalls: []specs.LinuxSyscall{{Action: specs.ActNotify}}},
	} {
		if got := f.precompile(f.ctx, profile); got != profile {
			t.Errorf("%s was replaced with %+v", name, got)
		}
	}
	f.expect("compile compile", "")
}
