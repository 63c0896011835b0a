package dra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/agent/kubelet/pluginwatcher"
)

const (
	// maxMessage limits a plugin's messages, in bytes, like upstream's kubelet.
	maxMessage = 4 << 20
	// maxDrivers limits the drivers of a node, because they are recorded.
	maxDrivers = 200
	// maxReconnect is the longest delay between attempts to reach a plugin. It is well below wipeDelay.
	maxReconnect = 5 * time.Second
)

// The gRPC services that a plugin can offer, the preferred version first.
var (
	services       = []string{"v1.DRAPlugin", "v1beta1.DRAPlugin"}
	healthServices = []string{"v1.DRAResourceHealth", "v1alpha1.DRAResourceHealth"}
)

// driver is a DRA driver on this node.
type driver struct {
	// plugins are the registered ones, the newest last. During a seamless upgrade, there are two.
	plugins []*plugin
	// keep, if not nil, cancels the deletion of the driver's ResourceSlices. wiped is true once they are deleted.
	keep  context.CancelFunc
	wiped bool
}

// plugin is a registered instance of a driver.
type plugin struct {
	driver, endpoint string
	// healthService is "" if the plugin does not report the health of devices.
	service, healthService string
	conn                   *grpc.ClientConn
	stop                   context.CancelFunc

	// The manager's lock guards the rest.
	connected bool
	reports   reports
}

// Register implements pluginwatcher.Handler.
func (m *Manager) Register(_ context.Context, found pluginwatcher.Plugin) error {
	if len(found.Name) > resourcev1.DriverNameMaxLength || len(validation.IsDNS1123Subdomain(strings.ToLower(found.Name))) > 0 {
		return fmt.Errorf("%.100q is not a valid name of a DRA driver", found.Name)
	}
	p := &plugin{driver: found.Name, endpoint: found.Endpoint, service: choose(services, found.Versions), healthService: choose(healthServices, found.Versions)}
	if p.service == "" {
		return pluginwatcher.ShortError(fmt.Errorf("none of services supported by the plugin (%q) are supported by the kubelet (%q)", found.Versions, services))
	}
	var err error
	// The connection stays open, because it tells whether the plugin runs.
	p.conn, err = pluginwatcher.Dial(m.cfg.Real(p.endpoint), maxMessage, grpc.WithIdleTimeout(0), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: maxReconnect}, MinConnectTimeout: 20 * time.Second,
	}))
	if err != nil {
		return err
	}
	first, err := m.addPlugin(p)
	if err != nil {
		return errors.Join(err, p.conn.Close())
	}
	if first {
		m.trySave()
	}
	m.cfg.Log.Info("DRA driver registered", "driver", p.driver)
	return nil
}

// choose returns the first of the supported services that is offered, "" if there is none.
func choose(supported, offered []string) string {
	for _, s := range supported {
		if slices.Contains(offered, s) {
			return s
		}
	}
	return ""
}

// addPlugin starts using a plugin, and reports whether its driver is new.
func (m *Manager) addPlugin(p *plugin) (first bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return false, errors.New("the kubelet is stopping")
	}
	d := m.drivers[p.driver]
	if first = d == nil; first {
		if len(m.drivers) >= maxDrivers {
			return false, fmt.Errorf("the node already has %d DRA drivers", maxDrivers)
		}
		d = &driver{}
		m.drivers[p.driver] = d
	}
	d.remove(p.endpoint)
	d.plugins = append(d.plugins, p)
	ctx, cancel := context.WithCancel(m.ctx)
	p.stop = cancel
	m.wg.Go(func() { m.stayConnected(ctx, p) })
	if p.healthService != "" {
		m.wg.Go(func() { m.watchHealth(ctx, p) })
	}
	m.syncDriver(p.driver)
	return first, nil
}

// Deregister implements pluginwatcher.Handler.
func (m *Manager) Deregister(_ context.Context, found pluginwatcher.Plugin) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.drivers[found.Name]; d != nil {
		d.remove(found.Endpoint)
		m.syncDriver(found.Name)
		m.cfg.Log.Info("DRA driver deregistered", "driver", found.Name)
	}
}

func (d *driver) remove(endpoint string) {
	if i := slices.IndexFunc(d.plugins, func(p *plugin) bool { return p.endpoint == endpoint }); i >= 0 {
		d.plugins[i].stop()
		d.plugins = slices.Delete(d.plugins, i, i+1)
	}
}

// connected returns the newest plugin that is connected, nil if there is none.
func (d *driver) connected() *plugin {
	for _, p := range slices.Backward(d.plugins) {
		if p.connected {
			return p
		}
	}
	return nil
}

// plugin returns the plugin to call for a driver. m.mu must be held.
func (m *Manager) plugin(name string) (*plugin, error) {
	d := m.drivers[name]
	if d == nil || len(d.plugins) == 0 {
		return nil, fmt.Errorf("DRA driver %s is not registered", name)
	}
	return cmp.Or(d.connected(), d.plugins[len(d.plugins)-1]), nil
}

// stayConnected connects to the plugin whenever it can, until ctx is canceled. A plugin can restart without
// registering again, and be killed without removing its socket.
func (m *Manager) stayConnected(ctx context.Context, p *plugin) {
	defer p.conn.Close()
	// gRPC's backoff does not apply to a plugin that accepts connections and then closes them.
	attempts := rate.NewLimiter(rate.Every(time.Second), 5)
	for {
		state := p.conn.GetState()
		if m.setConnected(p, state == connectivity.Ready) {
			m.cfg.Changed()
		}
		if state == connectivity.Idle {
			if attempts.Wait(ctx) != nil {
				return
			}
			p.conn.Connect()
		}
		if !p.conn.WaitForStateChange(ctx, state) {
			return
		}
	}
}

// setConnected reports whether the plugin has just been connected.
func (m *Manager) setConnected(p *plugin, connected bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := p.connected
	p.connected = connected
	m.syncDriver(p.driver)
	return connected && !was
}
