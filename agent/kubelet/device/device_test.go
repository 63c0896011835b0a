package device

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/pluginwatcher"
)

const stick = "example.com/stick"

// node is a Manager that runs.
type node struct {
	*Manager
	t       *testing.T
	changes chan struct{}
	health  chan []types.UID
	warned  chan string
	stop    func()
}

func startNode(t *testing.T, dir, boot string) *node {
	n := &node{t: t, changes: make(chan struct{}, 1), health: make(chan []types.UID, 100), warned: make(chan string, 100)}
	n.Manager = New(Config{
		Dir: filepath.Join(dir, "plugins"), RecordFile: filepath.Join(dir, "devices.json"), BootID: boot, Log: slog.New(slog.DiscardHandler),
		Real: func(path string) string { return strings.Replace(path, "/var/lib/kubelet", "/data", 1) },
		ResourcesChanged: func() {
			select {
			case n.changes <- struct{}{}:
			default:
			}
		},
		HealthChanged: func(pods []types.UID) { n.health <- pods },
		Warn:          func(text string) { n.warned <- text },
	})
	n.warnings.First = 1000
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- n.Run(ctx) }()
	stopped := false
	n.stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	t.Cleanup(n.stop)
	return n
}

// until waits until the node has the capacity and allocatable amount of a resource.
func (n *node) until(name, want string) {
	n.t.Helper()
	for {
		capacity, allocatable := corev1.ResourceList{}, corev1.ResourceList{}
		n.Resources(nil, capacity, allocatable)
		c, a := capacity[corev1.ResourceName(name)], allocatable[corev1.ResourceName(name)]
		if fmt.Sprintf("%s/%s", a.String(), c.String()) == want {
			return
		}
		select {
		case <-n.changes:
		case <-n.t.Context().Done():
			n.t.Fatalf("%s has %s of %s, want %s", name, a.String(), c.String(), want)
		}
	}
}

// fakePlugin is a device plugin. Its devices are what was last sent to lists.
type fakePlugin struct {
	pluginapi.UnimplementedDevicePluginServer
	options  pluginapi.DevicePluginOptions
	lists    chan []*pluginapi.Device
	prefer   []string
	allocate func(ids []string) (*pluginapi.AllocateResponse, error)
	started  chan string
	stop     func()
}

func (p *fakePlugin) GetDevicePluginOptions(context.Context, *pluginapi.Empty) (*pluginapi.DevicePluginOptions, error) {
	return &p.options, nil
}

func (p *fakePlugin) ListAndWatch(_ *pluginapi.Empty, s grpc.ServerStreamingServer[pluginapi.ListAndWatchResponse]) error {
	for {
		select {
		case list := <-p.lists:
			if err := s.Send(&pluginapi.ListAndWatchResponse{Devices: list}); err != nil {
				return err
			}
		case <-s.Context().Done():
			return nil
		}
	}
}

func (p *fakePlugin) GetPreferredAllocation(_ context.Context, r *pluginapi.PreferredAllocationRequest) (*pluginapi.PreferredAllocationResponse, error) {
	return &pluginapi.PreferredAllocationResponse{ContainerResponses: []*pluginapi.ContainerPreferredAllocationResponse{{DeviceIDs: p.prefer}}}, nil
}

func (p *fakePlugin) PreStartContainer(_ context.Context, r *pluginapi.PreStartContainerRequest) (*pluginapi.PreStartContainerResponse, error) {
	p.started <- strings.Join(r.DevicesIds, " ")
	return &pluginapi.PreStartContainerResponse{}, nil
}

// Allocate returns a device file for each device.
func (p *fakePlugin) Allocate(_ context.Context, r *pluginapi.AllocateRequest) (*pluginapi.AllocateResponse, error) {
	ids := r.ContainerRequests[0].DevicesIds
	if p.allocate != nil {
		return p.allocate(ids)
	}
	out := &pluginapi.ContainerAllocateResponse{
		Envs: map[string]string{"STICKS": strings.Join(ids, ",")}, Mounts: []*pluginapi.Mount{{HostPath: "/var/lib/kubelet/x", ContainerPath: "/x"}},
	}
	for _, id := range ids {
		out.Devices = append(out.Devices, &pluginapi.DeviceSpec{HostPath: "/dev/" + id, ContainerPath: "/dev/" + id, Permissions: "rw"})
	}
	return &pluginapi.AllocateResponse{ContainerResponses: []*pluginapi.ContainerAllocateResponse{out}}, nil
}

// startPlugin starts a plugin, registers it and sends its devices.
func (n *node) startPlugin(name, socket string, p *fakePlugin, ids ...string) *fakePlugin {
	n.t.Helper()
	p.lists, p.started = make(chan []*pluginapi.Device, 100), make(chan string, 100)
	// Once it has refused a bad registration, the kubelet listens and has removed old sockets. A connection that
	// breaks before that causes no warning.
	bad := &pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "", ResourceName: "x"}
	refused := n.register(bad)
	for tries := 0; status.Code(refused) == codes.Unavailable && tries < 100; tries++ {
		refused = n.register(bad)
	}
	if refused == nil || status.Code(refused) == codes.Unavailable {
		n.t.Fatalf("a bad registration: %v", refused)
	}
	<-n.warned
	l, err := net.Listen("unix", filepath.Join(n.cfg.Dir, socket))
	if err != nil {
		n.t.Fatal(err)
	}
	server := grpc.NewServer()
	pluginapi.RegisterDevicePluginServer(server, p)
	go server.Serve(l)
	p.stop = server.Stop
	n.t.Cleanup(server.Stop)
	if err := n.register(&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: socket, ResourceName: name}); err != nil {
		n.t.Fatal(err)
	}
	p.lists <- devices(ids...)
	return p
}

func (n *node) register(r *pluginapi.RegisterRequest) error {
	conn, err := grpc.NewClient("unix:"+filepath.Join(n.cfg.Dir, socketName), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Millisecond, Multiplier: 1, MaxDelay: time.Millisecond}}))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = pluginapi.NewRegistrationClient(conn).Register(n.t.Context(), r, grpc.WaitForReady(true))
	return err
}

// devices returns devices by ID. Those that end in ! are unhealthy.
func devices(ids ...string) []*pluginapi.Device {
	var out []*pluginapi.Device
	for _, id := range ids {
		d := &pluginapi.Device{ID: strings.TrimSuffix(id, "!"), Health: pluginapi.Healthy}
		if d.ID != id {
			d.Health = pluginapi.Unhealthy
		}
		out = append(out, d)
	}
	return out
}

// pod returns a pod whose containers request sticks. A name with a + is an init container, with a * a sidecar.
func pod(uid string, containers ...string) *corev1.Pod {
	p := &corev1.Pod{Name: uid, Namespace: "default", UID: types.UID(uid)}
	for _, text := range containers {
		name, count, _ := strings.Cut(text, "=")
		c := corev1.Container{Name: strings.TrimRight(name, "+*"), Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{stick: resource.MustParse(count)}}}
		switch {
		case strings.HasSuffix(name, "*"):
			c.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
			fallthrough
		case strings.HasSuffix(name, "+"):
			p.Spec.InitContainers = append(p.Spec.InitContainers, c)
		default:
			p.Spec.Containers = append(p.Spec.Containers, c)
		}
	}
	return p
}

func (n *node) allocate(p *corev1.Pod) {
	n.t.Helper()
	if err := n.Allocate(n.t.Context(), p); err != nil {
		n.t.Fatalf("allocate devices to %s: %v", p.Name, err)
	}
}

func (n *node) expectError(p *corev1.Pod, want string) {
	n.t.Helper()
	if err := n.Allocate(n.t.Context(), p); err == nil || !strings.Contains(err.Error(), want) {
		n.t.Errorf("allocate devices to %s: %v, want %q", p.Name, err, want)
	}
}

// expect checks which devices a container gets.
func (n *node) expect(uid, name, want string) {
	n.t.Helper()
	got, err := n.Prepare(n.t.Context(), types.UID(uid), name)
	if err != nil {
		n.t.Fatal(err)
	}
	var paths []string
	for _, d := range got.GetDevices() {
		paths = append(paths, strings.TrimPrefix(d.HostPath, "/dev/"))
	}
	if s := strings.Join(paths, " "); s != want {
		n.t.Errorf("%s/%s has devices %q, want %q", uid, name, s, want)
	}
}

func TestAllocate(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b", "c!")
	n.until(stick, "2/3")
	n.allocate(pod("one", "app=1"))
	n.expect("one", "app", "a")
	n.expectError(pod("two", "app=2"), "requested number of devices unavailable for example.com/stick. Requested: 2, Available: 1")
	n.Release("two")
	n.allocate(pod("three", "app=1"))
	n.expect("three", "app", "b")
	n.Release("one")
	n.allocate(pod("four", "app=1"))
	n.expect("four", "app", "a")
	n.allocate(pod("four", "app=1"))
	n.expect("four", "app", "a")
	if got, err := n.Prepare(t.Context(), "four", "app"); err != nil || got.Envs["STICKS"] != "a" || got.Mounts[0].HostPath != "/data/x" {
		t.Errorf("the container gets %v, %v", got, err)
	}
	if n.Manages("example.com/other") {
		t.Error("another resource is managed")
	}
}

// TestReuse checks that containers reuse the devices of init containers that have ended, but not of sidecars.
func TestReuse(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b", "c", "d")
	n.until(stick, "4/4")
	n.allocate(pod("one", "first+=2", "side*=1", "second+=2", "app=2", "more=1"))
	for name, want := range map[string]string{"first": "a b", "side": "a", "second": "b c", "app": "b c", "more": "d"} {
		n.expect("one", name, want)
	}
}

// TestPreferred follows the plugin's wishes as far as they are possible.
func TestPreferred(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	p := &fakePlugin{prefer: []string{"nonsense", "d", "c"}}
	p.options.GetPreferredAllocationAvailable, p.options.PreStartRequired = true, true
	n.startPlugin(stick, "p.sock", p, "a", "b", "c", "d!")
	n.until(stick, "3/4")
	n.allocate(pod("one", "app=2"))
	n.expect("one", "app", "a c")
	if got := <-p.started; got != "a c" {
		t.Errorf("devices prepared for the start: %q", got)
	}
	p.stop()
	n.until(stick, "0/4")
	if _, err := n.Prepare(t.Context(), "one", "app"); err == nil || !strings.Contains(err.Error(), "is not running, and must prepare the devices") {
		t.Errorf("start without the plugin: %v", err)
	}
}

// TestPluginRestarts checks that containers keep their devices when the plugin or the kubelet restarts, and get
// others after a reboot.
func TestPluginRestarts(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, dir, "1")
	p := n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b")
	n.until(stick, "2/2")
	n.allocate(pod("one", "app=1"))
	p.stop()
	n.until(stick, "0/2")
	n.expect("one", "app", "a")
	n.expectError(pod("two", "app=1"), "no healthy devices present; cannot allocate unhealthy devices example.com/stick")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b")
	n.until(stick, "2/2")

	n.stop()
	n = startNode(t, dir, "1")
	n.until(stick, "0/0")
	n.allocate(pod("one", "app=1"))
	n.expect("one", "app", "a")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b")
	n.until(stick, "2/2")
	n.allocate(pod("two", "app=1"))
	n.expect("two", "app", "b")
	if got := n.Pods(); len(got) != 2 {
		t.Errorf("pods with devices: %v", got)
	}

	n.stop()
	n = startNode(t, dir, "2")
	n.expectError(pod("one", "app=1"), "the device plugin for example.com/stick has not listed its devices yet")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "x")
	n.until(stick, "1/1")
	n.allocate(pod("one", "app=1"))
	n.expect("one", "app", "x")
}

// TestPluginThatHasNotListed checks that a plugin is only used once it has listed its devices. Until then, new pods
// wait, and an old version of the plugin remains in use.
func TestPluginThatHasNotListed(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	next := n.startPlugin(stick, "v1.sock", &fakePlugin{})
	n.until(stick, "0/0")
	register := func(socket string) *plugin {
		p := &plugin{resource: stick, endpoint: socket, close: func() error { return nil }}
		if _, err := n.add(p); err != nil {
			t.Fatal(err)
		}
		return p
	}
	next.lists <- devices("a", "b")
	n.until(stick, "2/2")
	n.disconnect(register("v2.sock"))
	register("v2.sock")
	n.until(stick, "2/2")
	n.allocate(pod("one", "app=1"))
	next.stop()
	n.until(stick, "0/2")
	var soon interface{ Temporary() bool }
	if err := n.Allocate(t.Context(), pod("two", "app=1")); !errors.As(err, &soon) || !soon.Temporary() {
		t.Errorf("a pod that has come too early: %v", err)
	}
}

// TestUpgrade starts a new version of a plugin before the old one stops.
func TestUpgrade(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	old := n.startPlugin(stick, "v1.sock", &fakePlugin{}, "a")
	n.until(stick, "1/1")
	next := n.startPlugin(stick, "v2.sock", &fakePlugin{}, "a", "b")
	n.until(stick, "2/2")
	old.stop()
	next.lists <- devices("a", "b", "c")
	n.until(stick, "3/3")
	n.startPlugin(stick, "v3.sock", &fakePlugin{}, "x").stop()
	n.until(stick, "3/3")
}

func TestHealth(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	p := n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "b")
	n.until(stick, "2/2")
	n.allocate(pod("one", "app=2"))
	check := func(want string) {
		t.Helper()
		if got := fmt.Sprint(n.Health("one", "app")); got != want {
			t.Errorf("health is %s, want %s", got, want)
		}
	}
	check("[{example.com/stick [{a Healthy <nil>} {b Healthy <nil>}]}]")
	p.lists <- devices("a", "b!")
	if got := <-n.health; len(got) != 1 || got[0] != "one" {
		t.Errorf("pods with changed devices: %v", got)
	}
	check("[{example.com/stick [{b Unhealthy <nil>} {a Healthy <nil>}]}]")
	p.stop()
	<-n.health
	check("[{example.com/stick [{a Unknown <nil>} {b Unknown <nil>}]}]")
}

// TestBadPlugins checks that plugins that send nonsense are bounded and reported.
func TestBadPlugins(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	for name, tc := range map[string]struct {
		request *pluginapi.RegisterRequest
		want    string
	}{
		"version":        {&pluginapi.RegisterRequest{Version: "v9", Endpoint: "s", ResourceName: stick}, "is not supported by kubelet"},
		"reserved name":  {&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "s", ResourceName: "x.kubernetes.io/stick"}, "is invalid"},
		"native name":    {&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "s", ResourceName: "memory"}, "is invalid"},
		"long name":      {&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "s", ResourceName: strings.Repeat("x", 10_000)}, "is invalid"},
		"another's path": {&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "../../s", ResourceName: stick}, "is not the name of a socket"},
	} {
		err := n.register(tc.request)
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
		if got := <-n.warned; !strings.Contains(got, "cannot register: ") || len(got) > 2000 {
			t.Errorf("%s: warning %q", name, got)
		}
	}
	p := n.startPlugin(stick, "p.sock", &fakePlugin{}, "a", "a", "", strings.Repeat("x", 256))
	n.until(stick, "1/1")
	if got, want := <-n.warned, "Device plugin for example.com/stick: 2 devices have no valid ID and are ignored"; got != want {
		t.Errorf("warning %q, want %q", got, want)
	}
	many := make([]*pluginapi.Device, maxDevices+1)
	for i := range many {
		many[i] = &pluginapi.Device{ID: fmt.Sprint(i), Health: pluginapi.Healthy}
	}
	p.lists <- many
	n.until(stick, "0/0")
	if got := <-n.warned; !strings.Contains(got, "it has 100001 devices, but a node can have at most 100000") {
		t.Errorf("warning %q", got)
	}
	p.lists <- devices(slices.Repeat([]string{strings.Repeat("x", 200)}, 30_000)...)
	if got := <-n.warned; !strings.Contains(got, "cannot list its devices: ") || !strings.Contains(got, "larger than max") {
		t.Errorf("warning %q", got)
	}
}

// TestManyRegistrations checks that a plugin that registers all the time cannot make the kubelet write as often.
func TestManyRegistrations(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	n.startPlugin(stick, "p.sock", &fakePlugin{}, "a")
	n.registrations.SetBurst(0)
	err := n.register(&pluginapi.RegisterRequest{Version: "v1beta1", Endpoint: "p.sock", ResourceName: stick})
	if err == nil || !strings.Contains(err.Error(), "too many plugins are registering") {
		t.Errorf("got %v", err)
	}
}

func TestFailedAllocation(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	var result func() (*pluginapi.AllocateResponse, error)
	n.startPlugin(stick, "p.sock", &fakePlugin{allocate: func([]string) (*pluginapi.AllocateResponse, error) { return result() }}, "a")
	n.until(stick, "1/1")
	respond := func(r ...*pluginapi.ContainerAllocateResponse) func() (*pluginapi.AllocateResponse, error) {
		return func() (*pluginapi.AllocateResponse, error) {
			return &pluginapi.AllocateResponse{ContainerResponses: r}, nil
		}
	}
	for want, r := range map[string]func() (*pluginapi.AllocateResponse, error){
		"it is on fire":                            func() (*pluginapi.AllocateResponse, error) { return nil, errors.New("it is on fire") },
		"no containers return in allocation":       respond(),
		"its allocation response has 300005 bytes": respond(&pluginapi.ContainerAllocateResponse{Envs: map[string]string{"": strings.Repeat("x", 299_995)}}),
	} {
		result = r
		n.expectError(pod("one", "app=1"), want)
	}
	result = respond(&pluginapi.ContainerAllocateResponse{})
	n.allocate(pod("one", "app=1")) // the device is free again
}

// TestResourceWithoutPlugin checks what the node's status says about a resource whose plugin is gone for good.
func TestResourceWithoutPlugin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Config{RecordFile: filepath.Join(t.TempDir(), "r"), Log: slog.New(slog.DiscardHandler), ResourcesChanged: func() {}, HealthChanged: func([]types.UID) {}})
		p := &plugin{resource: stick, close: func() error { return nil }}
		if _, err := m.add(p); err != nil {
			t.Fatal(err)
		}
		m.update(p, devices("a", "b"))
		m.disconnect(p)
		known := corev1.ResourceList{stick: resource.MustParse("2")}
		check := func(want string) {
			t.Helper()
			capacity, allocatable := corev1.ResourceList{}, corev1.ResourceList{}
			m.Resources(known, capacity, allocatable)
			got := ""
			for name := range maps.Keys(capacity) {
				c, a := capacity[name], allocatable[name]
				got = a.String() + "/" + c.String()
			}
			if got != want {
				t.Errorf("allocatable and capacity are %q, want %q", got, want)
			}
		}
		check("0/2")
		time.Sleep(stopGrace)
		check("0/0")
		known[stick] = resource.MustParse("0")
		check("0/0")
		if !m.Manages(stick) {
			t.Error("pods would start without their device")
		}
		known[stick] = resource.MustParse("7") // set by an administrator
		check("")
		if m.Manages(stick) {
			t.Error("the resource still belongs to a plugin")
		}
	})
}

// TestAdministratorsCapacity checks that a restart does not reset the capacity that an administrator has set after a
// plugin was removed.
func TestAdministratorsCapacity(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, dir, "1")
	p := n.startPlugin(stick, "p.sock", &fakePlugin{}, "a")
	n.until(stick, "1/1")
	p.stop()
	n.until(stick, "0/1")
	n.mu.Lock()
	n.resources[stick].stopped, n.resources[stick].zero = time.Now().Add(-stopGrace), true
	n.mu.Unlock()
	n.Resources(corev1.ResourceList{stick: resource.MustParse("7")}, corev1.ResourceList{}, corev1.ResourceList{})
	n.stop()
	if startNode(t, dir, "1").Manages(stick) {
		t.Error("the resource belongs to a plugin again")
	}
}

// TestFoundPlugin registers a plugin whose socket is in the registration directory.
func TestFoundPlugin(t *testing.T) {
	n := startNode(t, t.TempDir(), "1")
	n.startPlugin("example.com/other", "p.sock", &fakePlugin{}, "a")
	p := pluginwatcher.Plugin{Name: stick, Endpoint: filepath.Join(n.cfg.Dir, "p.sock"), Versions: []string{"v1beta1"}}
	if err := n.Register(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	if !n.Manages(stick) {
		t.Error("it is not registered")
	}
	n.Deregister(t.Context(), p)
	n.until(stick, "0/0")
}
