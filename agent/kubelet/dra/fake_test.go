package dra

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	healthpb "k8s.io/kubelet/pkg/apis/dra-health/v1"
	healthalpha "k8s.io/kubelet/pkg/apis/dra-health/v1alpha1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	drabeta "k8s.io/kubelet/pkg/apis/dra/v1beta1"

	"skiff/agent/kubelet/pluginwatcher"
)

// node is a Manager with a fake API server.
type node struct {
	*Manager
	t      *testing.T
	dir    string
	client *fake.Clientset
	// changed and healthChanged receive after the callbacks.
	changed, healthChanged chan struct{}
}

func newNode(t *testing.T, objects ...runtime.Object) *node {
	dir, err := os.MkdirTemp("", "dra") // the paths of sockets must be short
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, dir: dir, client: fake.NewSimpleClientset(objects...), changed: make(chan struct{}, 1), healthChanged: make(chan struct{}, 1)}
	n.restart("first")
	t.Cleanup(func() {
		n.Close()
		os.RemoveAll(dir)
	})
	return n
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// restart replaces the manager, as a restart of the kubelet does.
func (n *node) restart(boot string) {
	if n.Manager != nil {
		n.Close()
	}
	n.Manager = New(Config{
		NodeName: "box", Client: n.client.ResourceV1(), Real: func(path string) string { return filepath.Join(n.dir, path) },
		RecordFile: filepath.Join(n.dir, "claims.json"), BootID: boot, Log: slog.New(slog.DiscardHandler),
		Changed: func() { signal(n.changed) }, HealthChanged: func([]types.UID) { signal(n.healthChanged) },
	})
	n.Resume()
}

// want checks that err contains the text, or is nil if that is empty.
func (n *node) want(err error, text string) {
	n.t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		n.t.Fatalf("got error %v, want %q", err, text)
	}
}

// fakePlugin prepares a device for each of the requests a and b.
type fakePlugin struct {
	drapb.UnimplementedDRAPluginServer
	healthpb.UnimplementedDRAResourceHealthServer
	pluginwatcher.Plugin
	server  *grpc.Server
	reports chan *healthpb.DeviceHealth

	mu    sync.Mutex
	calls []string
	// edit, if not nil, is called with the results of NodePrepareResources. refusal is the error of NodeUnprepareResources.
	edit    func(context.Context, map[string]*drapb.NodePrepareResourceResponse)
	refusal string
}

// plugin starts and registers a plugin.
func (n *node) plugin(driver, socket string, old bool) *fakePlugin {
	n.t.Helper()
	p := n.serve(driver, socket, old)
	n.register(p)
	return p
}

// serve starts a plugin. It has the current versions of the API, unless old is true.
func (n *node) serve(driver, socket string, old bool) *fakePlugin {
	n.t.Helper()
	l, err := net.Listen("unix", filepath.Join(n.dir, socket))
	n.want(err, "")
	p := &fakePlugin{Name: driver, Endpoint: socket, server: grpc.NewServer(), reports: make(chan *healthpb.DeviceHealth)}
	if old {
		p.Versions = []string{drabeta.DRAPluginService, healthalpha.DRAResourceHealthService}
		drabeta.RegisterDRAPluginServer(p.server, drabeta.V1ServerWrapper{DRAPluginServer: p})
		healthalpha.RegisterDRAResourceHealthServer(p.server, healthpb.V1ServerWrapper{Server: p})
	} else {
		p.Versions = []string{drabeta.DRAPluginService, drapb.DRAPluginService, healthpb.DRAResourceHealthService}
		drapb.RegisterDRAPluginServer(p.server, p)
		healthpb.RegisterDRAResourceHealthServer(p.server, p)
	}
	go p.server.Serve(l)
	n.t.Cleanup(p.server.Stop)
	return p
}

// register registers a plugin, and waits until it is the one that is called.
func (n *node) register(p *fakePlugin) {
	n.t.Helper()
	n.want(n.Register(n.t.Context(), p.Plugin), "")
	for {
		n.mu.Lock()
		found := n.drivers[p.Name].connected()
		n.mu.Unlock()
		if found != nil && found.endpoint == p.Endpoint {
			return
		}
		<-n.changed
	}
}

func (p *fakePlugin) set(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
}

// called checks the calls since the last check.
func (p *fakePlugin) called(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	p.set(func() { got, p.calls = p.calls, nil })
	if !slices.Equal(got, want) {
		t.Fatalf("calls of %s: %q, want %q", p.Endpoint, got, want)
	}
}

func (p *fakePlugin) NodePrepareResources(ctx context.Context, r *drapb.NodePrepareResourcesRequest) (*drapb.NodePrepareResourcesResponse, error) {
	p.mu.Lock()
	out, call, edit := map[string]*drapb.NodePrepareResourceResponse{}, "prepare", p.edit
	for _, c := range r.Claims {
		call += " " + c.Name
		out[c.Uid] = &drapb.NodePrepareResourceResponse{}
		for _, request := range []string{"a", "b"} {
			name := c.Name + "-" + request
			out[c.Uid].Devices = append(out[c.Uid].Devices, &drapb.Device{RequestNames: []string{request}, PoolName: "box", DeviceName: name, CdiDeviceIds: []string{p.Name + "=" + name}})
		}
	}
	p.calls = append(p.calls, call)
	p.mu.Unlock()
	if edit != nil {
		edit(ctx, out)
	}
	return &drapb.NodePrepareResourcesResponse{Claims: out}, nil
}

func (p *fakePlugin) NodeUnprepareResources(_ context.Context, r *drapb.NodeUnprepareResourcesRequest) (*drapb.NodeUnprepareResourcesResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out, call := map[string]*drapb.NodeUnprepareResourceResponse{}, "unprepare"
	for _, c := range r.Claims {
		call += " " + c.Name
		out[c.Uid] = &drapb.NodeUnprepareResourceResponse{Error: p.refusal}
	}
	p.calls = append(p.calls, call)
	return &drapb.NodeUnprepareResourcesResponse{Claims: out}, nil
}

func (p *fakePlugin) NodeWatchResources(_ *healthpb.NodeWatchResourcesRequest, s grpc.ServerStreamingServer[healthpb.NodeWatchResourcesResponse]) error {
	for {
		select {
		case d := <-p.reports:
			if err := s.Send(&healthpb.NodeWatchResourcesResponse{Devices: []*healthpb.DeviceHealth{d}}); err != nil {
				return err
			}
		case <-s.Context().Done():
			return nil
		}
	}
}

// allocated returns a claim with devices of the drivers, which is reserved for the pods one and two.
func allocated(name string, drivers ...string) *resourcev1.ResourceClaim {
	c := &resourcev1.ResourceClaim{Namespace: "home", Name: name, UID: types.UID("uid-" + name)}
	c.Status.ReservedFor = []resourcev1.ResourceClaimConsumerReference{{UID: "one"}, {UID: "two"}}
	c.Status.Allocation = &resourcev1.AllocationResult{}
	for _, driver := range drivers {
		c.Status.Allocation.Devices.Results = append(c.Status.Allocation.Devices.Results, resourcev1.DeviceRequestAllocationResult{Driver: driver, Pool: "p", Device: name})
	}
	return c
}

// podWith returns a pod whose container main has the claims.
func podWith(name string, claims ...string) *corev1.Pod {
	pod := &corev1.Pod{Namespace: "home", Name: name, UID: types.UID(name)}
	pod.Spec.Containers = []corev1.Container{{Name: "main"}}
	for _, c := range claims {
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{Name: c, ResourceClaimName: &c})
		pod.Spec.Containers[0].Resources.Claims = append(pod.Spec.Containers[0].Resources.Claims, corev1.ResourceClaim{Name: c})
	}
	return pod
}
