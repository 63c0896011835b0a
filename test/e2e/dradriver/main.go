// Command dradriver is the plugin of a DRA driver for end-to-end tests. Its device is the kernel's log, which containers
// find at /dev/given, with the name of their claim in /claim. The test creates its ResourceSlice.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"google.golang.org/grpc"
	healthpb "k8s.io/kubelet/pkg/apis/dra-health/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const (
	name   = "log.skiff.test"
	socket = "/var/lib/kubelet/plugins_registry/" + name + ".sock"
	// claims has a file for each prepared claim.
	claims = "/var/lib/kubelet/plugins/"
	cdi    = "/var/run/cdi/"
	spec   = `{"cdiVersion": "0.6.0", "kind": "skiff.test/log", "devices": [{"name": %q, "containerEdits": {
	"deviceNodes": [{"path": "/dev/given", "hostPath": "/dev/kmsg"}],
	"mounts": [{"containerPath": "/claim", "hostPath": %q, "options": ["bind", "ro"]}]}}]}`
)

func main() {
	_ = os.Remove(socket) // Listen fails if it still exists
	l, err := net.Listen("unix", socket)
	if err == nil {
		server := grpc.NewServer()
		registerapi.RegisterRegistrationServer(server, plugin{})
		drapb.RegisterDRAPluginServer(server, plugin{})
		healthpb.RegisterDRAResourceHealthServer(server, plugin{})
		err = server.Serve(l)
	}
	fmt.Fprintln(os.Stderr, "dradriver:", err)
	os.Exit(1)
}

type plugin struct {
	registerapi.UnimplementedRegistrationServer
	drapb.UnimplementedDRAPluginServer
	healthpb.UnimplementedDRAResourceHealthServer
}

func (plugin) GetInfo(context.Context, *registerapi.InfoRequest) (*registerapi.PluginInfo, error) {
	return &registerapi.PluginInfo{Type: registerapi.DRAPlugin, Name: name, SupportedVersions: []string{drapb.DRAPluginService, healthpb.DRAResourceHealthService}}, nil
}

func (plugin) NotifyRegistrationStatus(context.Context, *registerapi.RegistrationStatus) (*registerapi.RegistrationStatusResponse, error) {
	return &registerapi.RegistrationStatusResponse{}, nil
}

func (plugin) NodePrepareResources(_ context.Context, r *drapb.NodePrepareResourcesRequest) (*drapb.NodePrepareResourcesResponse, error) {
	out := &drapb.NodePrepareResourcesResponse{Claims: map[string]*drapb.NodePrepareResourceResponse{}}
	for _, c := range r.Claims {
		err := errors.Join(os.WriteFile(claims+c.Uid, []byte(c.Name), 0o644), os.WriteFile(cdi+c.Uid+".json", fmt.Appendf(nil, spec, c.Uid, claims+c.Uid), 0o644))
		if err != nil {
			return nil, err
		}
		fmt.Println("prepared", c.Name)
		out.Claims[c.Uid] = &drapb.NodePrepareResourceResponse{Devices: []*drapb.Device{{PoolName: "box", DeviceName: "log", CdiDeviceIds: []string{"skiff.test/log=" + c.Uid}}}}
	}
	return out, nil
}

func (plugin) NodeUnprepareResources(_ context.Context, r *drapb.NodeUnprepareResourcesRequest) (*drapb.NodeUnprepareResourcesResponse, error) {
	out := &drapb.NodeUnprepareResourcesResponse{Claims: map[string]*drapb.NodeUnprepareResourceResponse{}}
	for _, c := range r.Claims {
		if err := errors.Join(os.RemoveAll(claims+c.Uid), os.RemoveAll(cdi+c.Uid+".json")); err != nil {
			return nil, err
		}
		fmt.Println("unprepared", c.Name)
		out.Claims[c.Uid] = &drapb.NodeUnprepareResourceResponse{}
	}
	return out, nil
}

func (plugin) NodeWatchResources(_ *healthpb.NodeWatchResourcesRequest, s grpc.ServerStreamingServer[healthpb.NodeWatchResourcesResponse]) error {
	err := s.Send(&healthpb.NodeWatchResourcesResponse{Devices: []*healthpb.DeviceHealth{
		{Device: &healthpb.DeviceIdentifier{PoolName: "box", DeviceName: "log"}, Health: healthpb.HealthStatus_HEALTHY, HealthCheckTimeoutSeconds: 3600},
	}})
	<-s.Context().Done()
	return err
}
