package csi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	utilversion "k8s.io/apimachinery/pkg/util/version"

	"skiff/agent/kubelet/pluginwatcher"
)

const (
	// callTimeout limits each call to a driver.
	callTimeout = 2 * time.Minute
	// driverGrace is how long a volume waits for its driver before this is reported as an error. After a
	// start of the node, drivers start together with the pods that need them.
	driverGrace = 10 * time.Second
	// maxMessage limits a driver's messages, in bytes.
	maxMessage = 1 << 20
)

// driver is a registered CSI driver.
type driver struct {
	name, endpoint string
	version        *utilversion.Version
	conn           *grpc.ClientConn
	node           csipb.NodeClient
	updates        updates

	mu           sync.Mutex
	capabilities map[csipb.NodeServiceCapability_RPC_Type]bool
}

// Register implements pluginwatcher.Handler. It publishes the driver in the node's CSINode.
func (p *Plugin) Register(ctx context.Context, plugin pluginwatcher.Plugin) error {
	version, err := supportedVersion(plugin)
	if err != nil {
		return err
	}
	conn, err := pluginwatcher.Dial(p.cfg.Paths.Real(plugin.Endpoint), maxMessage)
	if err != nil {
		return err
	}
	d := &driver{name: plugin.Name, endpoint: plugin.Endpoint, version: version, conn: conn, node: csipb.NewNodeClient(conn)}
	if err := p.publishDriver(ctx, d); err != nil && !p.cfg.ServerDown() {
		conn.Close()
		if _, missing := p.find(d.name); missing != nil {
			// Half an entry would attract pods to a node that cannot mount their volumes.
			err = errors.Join(err, p.withdrawDriver(ctx, d.name))
		}
		return err
	}
	if settings, err := p.settings(ctx, d.name); err == nil {
		p.updateAllocatable(d, settings)
	}
	p.mu.Lock()
	old := p.drivers[d.name]
	p.drivers[d.name] = d
	if p.registered != nil {
		close(p.registered)
		p.registered = nil
	}
	p.mu.Unlock()
	if old != nil {
		old.close()
	}
	p.cfg.Log.Info("CSI driver registered", "driver", d.name)
	p.cfg.DriversChanged()
	p.retryUnstaging()
	return nil
}

// ServerRecovered publishes the drivers that have registered while the API server was unavailable.
func (p *Plugin) ServerRecovered(ctx context.Context) {
	p.mu.Lock()
	drivers := slices.Collect(maps.Values(p.drivers))
	p.mu.Unlock()
	for _, d := range drivers {
		if err := p.publishDriver(ctx, d); err != nil && ctx.Err() == nil {
			p.cfg.Log.Warn("cannot publish CSI driver in the node's CSINode", "driver", d.name, "err", err)
		}
	}
}

// supportedVersion returns the highest version that plugin and kubelet support. Only the major version 1
// of CSI is supported.
func supportedVersion(plugin pluginwatcher.Plugin) (*utilversion.Version, error) {
	if err := checkName(plugin.Name); err != nil {
		return nil, err
	}
	var highest *utilversion.Version
	for _, v := range plugin.Versions {
		if parsed, err := utilversion.ParseGeneric(v); err == nil && parsed.Major() == 1 && (highest == nil || highest.LessThan(parsed)) {
			highest = parsed
		}
	}
	if highest == nil {
		return nil, fmt.Errorf("CSI driver %q: none of the versions specified %q are supported", plugin.Name, plugin.Versions)
	}
	return highest, nil
}

// Deregister implements pluginwatcher.Handler.
func (p *Plugin) Deregister(ctx context.Context, plugin pluginwatcher.Plugin) {
	p.mu.Lock()
	d := p.drivers[plugin.Name]
	delete(p.drivers, plugin.Name)
	p.mu.Unlock()
	if d != nil {
		d.close()
	}
	p.cfg.Log.Info("CSI driver deregistered", "driver", plugin.Name)
	if err := p.withdrawDriver(ctx, plugin.Name); err != nil && ctx.Err() == nil {
		p.cfg.Log.Warn("cannot remove CSI driver from the node's CSINode", "driver", plugin.Name, "err", err)
	}
}

func (d *driver) close() {
	d.updates.stop()
	d.conn.Close()
}

// find returns a registered driver.
func (p *Plugin) find(name string) (*driver, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d := p.drivers[name]; d != nil {
		return d, nil
	}
	return nil, fmt.Errorf("driver name %s not found in the list of registered CSI drivers", name)
}

// waitFor returns a driver. If it is not registered yet, it waits for a few seconds.
func (p *Plugin) waitFor(ctx context.Context, name string) (*driver, error) {
	ctx, cancel := context.WithTimeout(ctx, driverGrace)
	defer cancel()
	for {
		p.mu.Lock()
		if p.registered == nil {
			p.registered = make(chan struct{})
		}
		registered := p.registered
		p.mu.Unlock()
		d, err := p.find(name)
		if err == nil {
			return d, nil
		}
		select {
		case <-registered:
		case <-ctx.Done():
			return nil, err
		}
	}
}

// can reports whether the driver has a capability.
func (d *driver) can(ctx context.Context, capability csipb.NodeServiceCapability_RPC_Type) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.capabilities == nil {
		resp, err := call(ctx, d.node.NodeGetCapabilities, &csipb.NodeGetCapabilitiesRequest{})
		if err != nil {
			return false, fmt.Errorf("get capabilities of the driver: %w", err)
		}
		d.capabilities = map[csipb.NodeServiceCapability_RPC_Type]bool{}
		for _, c := range resp.GetCapabilities() {
			d.capabilities[c.GetRpc().GetType()] = true
		}
	}
	return d.capabilities[capability], nil
}

// checkName returns an error if a driver's name cannot be part of a path.
func checkName(name string) error {
	if name == "" || len(name) > 63 || name[0] == '.' {
		return errors.New("the name of the CSI driver is invalid")
	}
	for _, c := range name {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '.' {
			return fmt.Errorf("the name of the CSI driver contains %q", c)
		}
	}
	return nil
}
