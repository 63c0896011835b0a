package tasks

import (
	"slices"
	"syscall"
	"testing"

	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func sandboxSpec(own ...specs.LinuxNamespace) *specs.Spec {
	return &specs.Spec{Annotations: map[string]string{NoProcessAnnotation: "", typeAnnotation: "sandbox"}, Linux: &specs.Linux{Namespaces: own}}
}

// TestNeedsNoProcess checks above all that no sysctl of a pod can be written on the host.
func TestNeedsNoProcess(t *testing.T) {
	network, ipc := specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: "/run/netns/a"}, specs.LinuxNamespace{Type: specs.IPCNamespace}
	for _, tc := range []struct {
		own    specs.LinuxNamespace
		sysctl string
		want   bool
	}{
		{network, "", true},
		{network, "net.ipv4.ip_forward", true},
		{ipc, "kernel.shmmax", true},
		{ipc, "fs.mqueue.msg_max", true},
		{specs.LinuxNamespace{Type: specs.UTSNamespace}, "kernel.domainname", true},
		{ipc, "net.ipv4.ip_forward", false},
		{ipc, "kernel.domainname", false},
		{network, "kernel.shmmax", false},
		{network, "kernel.core_pattern", false},
		{network, "net./../kernel/core_pattern", false},
		{specs.LinuxNamespace{Type: specs.NetworkNamespace}, "", false},
		{specs.LinuxNamespace{Type: specs.UserNamespace}, "", false},
	} {
		spec := sandboxSpec(tc.own)
		if tc.sysctl != "" {
			spec.Linux.Sysctl = map[string]string{tc.sysctl: "1"}
		}
		if got := needsNoProcess(spec); got != tc.want {
			t.Errorf("%+v: %t", tc, got)
		}
		if spec.Annotations[typeAnnotation] = "container"; needsNoProcess(spec) {
			t.Errorf("%+v: a container needs no process", tc)
		}
	}
}

func TestJoin(t *testing.T) {
	f := newFixture(t)
	s := f.newSandbox(f.bundle("pod"), sandboxSpec(specs.LinuxNamespace{Type: specs.IPCNamespace}, specs.LinuxNamespace{Type: specs.PIDNamespace}))
	spec := &specs.Spec{Linux: &specs.Linux{Namespaces: []specs.LinuxNamespace{
		{Type: specs.NetworkNamespace, Path: "/proc/0/ns/net"}, {Type: specs.IPCNamespace, Path: "/proc/0/ns/ipc"}, {Type: specs.PIDNamespace},
	}}}
	f.must(s.join(spec))
	if want := []specs.LinuxNamespace{{Type: specs.IPCNamespace, Path: s.bundle.path("ipc")}, {Type: specs.PIDNamespace}}; !slices.Equal(spec.Linux.Namespaces, want) {
		t.Errorf("got %v, want %v", spec.Linux.Namespaces, want)
	}
	// It must not get the host's instead.
	spec.Linux.Namespaces = []specs.LinuxNamespace{{Type: specs.PIDNamespace, Path: "/proc/0/ns/pid"}}
	f.fails("sharing a PID namespace", s.join(spec), errdefs.ErrFailedPrecondition)
}

// TestSandbox uses the host's namespaces, so that it needs no root.
func TestSandbox(t *testing.T) {
	f := newFixture(t)
	task, err := f.Create(f.ctx, "pod", f.options(sandboxSpec(), runtime.IO{}))
	f.must(err)
	f.must(task.Start(f.ctx))
	f.fails("a second start", task.Start(f.ctx), errdefs.ErrFailedPrecondition)
	f.restart()
	task, err = f.Get(f.ctx, "pod")
	f.must(err)
	f.must(task.Kill(f.ctx, uint32(syscall.SIGHUP), false))
	if state, _ := task.State(f.ctx); state.Status != runtime.RunningStatus {
		t.Errorf("after a restart and SIGHUP: %+v", state)
	}
	f.must(task.Kill(f.ctx, uint32(syscall.SIGKILL), false))
	f.expectExit(task, 0)
	f.restart()
	_, err = f.Get(f.ctx, "pod")
	f.fails("a stopped sandbox after a restart", err, errShims)
	f.expect("", "create start exit")
}
