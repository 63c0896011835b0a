package containerd

import (
	"fmt"
	"net/http"

	// Only what CRI with runc and the clients of Config.Socket need. Each plugin registers itself.
	_ "github.com/containerd/containerd/v2/core/runtime/v2"
	_ "github.com/containerd/containerd/v2/plugins/content/local/plugin"
	_ "github.com/containerd/containerd/v2/plugins/cri"
	_ "github.com/containerd/containerd/v2/plugins/cri/images"
	_ "github.com/containerd/containerd/v2/plugins/cri/runtime"
	_ "github.com/containerd/containerd/v2/plugins/events"
	_ "github.com/containerd/containerd/v2/plugins/leases"
	_ "github.com/containerd/containerd/v2/plugins/mount"
	_ "github.com/containerd/containerd/v2/plugins/sandbox"
	_ "github.com/containerd/containerd/v2/plugins/services/containers"
	_ "github.com/containerd/containerd/v2/plugins/services/content"
	_ "github.com/containerd/containerd/v2/plugins/services/diff"
	_ "github.com/containerd/containerd/v2/plugins/services/events"
	_ "github.com/containerd/containerd/v2/plugins/services/healthcheck"
	_ "github.com/containerd/containerd/v2/plugins/services/images"
	_ "github.com/containerd/containerd/v2/plugins/services/introspection"
	_ "github.com/containerd/containerd/v2/plugins/services/leases"
	_ "github.com/containerd/containerd/v2/plugins/services/mounts"
	_ "github.com/containerd/containerd/v2/plugins/services/namespaces"
	_ "github.com/containerd/containerd/v2/plugins/services/sandbox"
	_ "github.com/containerd/containerd/v2/plugins/services/snapshots"
	_ "github.com/containerd/containerd/v2/plugins/services/streaming"
	_ "github.com/containerd/containerd/v2/plugins/services/tasks"
	_ "github.com/containerd/containerd/v2/plugins/services/transfer"
	_ "github.com/containerd/containerd/v2/plugins/services/version"
	_ "github.com/containerd/containerd/v2/plugins/services/warning"
	_ "github.com/containerd/containerd/v2/plugins/snapshots/native/plugin"
	_ "github.com/containerd/containerd/v2/plugins/streaming"
	_ "github.com/containerd/containerd/v2/plugins/transfer"

	client "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/platforms"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

const (
	servicesPluginType plugin.Type = "io.skiff.bridge.v1"
	servicesPluginURI              = string(servicesPluginType) + ".cri"
)

// inMemoryServices holds the in-memory services of a running daemon.
type inMemoryServices struct {
	cri     criService
	streams http.Handler
	images  imageUpdater
	client  *client.Client
}

// registerServicesPlugin registers a containerd plugin that stores the daemon's services in out.
func registerServicesPlugin(out *inMemoryServices) {
	registry.Register(&plugin.Registration{
		Type: servicesPluginType,
		ID:   "cri",
		Requires: []plugin.Type{
			plugins.GRPCPlugin,
			plugins.CRIServicePlugin,
			plugins.EventPlugin,
			plugins.LeasePlugin,
			plugins.MountManagerPlugin,
			plugins.SandboxStorePlugin,
			plugins.ServicePlugin,
			plugins.TransferPlugin,
		},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			if err := out.fill(ic); err != nil {
				return nil, err
			}
			return out, nil
		},
	})
}

func (i *inMemoryServices) fill(ic *plugin.InitContext) error {
	instance, err := ic.GetByID(plugins.GRPCPlugin, "cri")
	if err != nil {
		return fmt.Errorf("find the cri plugin: %w", err)
	}
	var ok bool
	if i.cri, ok = instance.(criService); !ok {
		return fmt.Errorf("cri plugin is a %T without the cri services", instance)
	}
	if i.streams, ok = streamServer(instance); !ok {
		return fmt.Errorf("cri plugin is a %T without a streaming server", instance)
	}
	if instance, err = ic.GetByID(plugins.CRIServicePlugin, "images"); err != nil {
		return fmt.Errorf("find the cri image plugin: %w", err)
	}
	if i.images, ok = instance.(imageUpdater); !ok {
		return fmt.Errorf("cri image plugin is a %T that cannot update images", instance)
	}
	i.client, err = client.New("",
		client.WithDefaultNamespace(namespace),
		client.WithDefaultPlatform(platforms.Default()),
		client.WithInMemoryServices(ic),
	)
	return err
}
