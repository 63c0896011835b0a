package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/containerd/containerd/v2/pkg/sys"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"github.com/containerd/ttrpc"

	"skiff/internal/host/userlimit"
)

// shimServer is the server to which shims send their events. Unlike containerd's, it survives errors
// of the kernel when a shim connects, which pods can cause.
type shimServer struct {
	*ttrpc.Server
	address string
}

// registerShimServer registers the server in place of containerd's own plugin.
func registerShimServer() {
	registry.Register(&plugin.Registration{
		Type: plugins.ServerPlugin, ID: "ttrpc", Requires: []plugin.Type{plugins.TTRPCPlugin, plugins.GRPCPlugin},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			s, err := ttrpc.NewServer(ttrpc.WithServerHandshaker(ttrpc.UnixSocketRequireSameUser()))
			if err != nil {
				return nil, err
			}
			for _, p := range ic.Plugins().GetAll() {
				if t := p.Registration.Type; t != plugins.TTRPCPlugin && t != plugins.GRPCPlugin {
					continue
				}
				instance, err := p.Instance()
				if err != nil {
					continue // containerd has logged it
				}
				if service, ok := instance.(interface{ RegisterTTRPC(*ttrpc.Server) error }); ok {
					if err := service.RegisterTTRPC(s); err != nil {
						return nil, fmt.Errorf("register a service for shims: %w", err)
					}
				}
			}
			return shimServer{s, ic.Properties[plugins.PropertyTTRPCAddress]}, nil
		},
	})
}

// Start starts serving. containerd calls it.
func (s shimServer) Start(ctx context.Context) error {
	l, err := sys.GetLocalListener(s.address, os.Geteuid(), os.Getegid())
	if err != nil {
		return fmt.Errorf("listen for shims: %w", err)
	}
	go func() {
		defer l.Close()
		err := s.Serve(context.WithoutCancel(ctx), userlimit.Listen(l))
		if err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, ttrpc.ErrServerClosed) {
			log.G(ctx).WithError(err).Fatal("cannot serve shims") // Daemon.Failed returns it
		}
	}()
	return nil
}
