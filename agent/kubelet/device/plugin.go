package device

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"skiff/agent/kubelet/pluginwatcher"
	"skiff/internal/files/atomicfile"
)

const (
	// maxMessage limits a plugin's messages, in bytes, like upstream's kubelet. maxID limits the ID of a device.
	maxMessage = 4 << 20
	maxID      = 255
	// maxDevices and maxResources limit what all plugins of a node together can announce.
	maxDevices   = 100_000
	maxResources = 200
	// maxPlugins limits the plugins of a resource. During an upgrade, there are two.
	maxPlugins = 4
	// shortCall limits the time of calls that only ask for information. A plugin that has not listed its
	// devices after listTimeout is reported.
	shortCall   = 10 * time.Second
	listTimeout = time.Minute
	// maxUpdates and updateInterval limit how often a plugin can change its devices, because each change is
	// written to the API.
	maxUpdates     = 10
	updateInterval = time.Second
	// maxRegistrations is how many plugins can register at once, for example when the kubelet starts. Further ones
	// wait for updateInterval.
	maxRegistrations = 50
)

// plugin is a registered device plugin.
type plugin struct {
	resource, endpoint string
	client             pluginapi.DevicePluginClient
	options            *pluginapi.DevicePluginOptions
	close              func() error
	// devices are the plugin's devices by ID, and healthy is the number of healthy ones. The manager's lock
	// guards both.
	devices map[string]deviceState
	healthy int
}

type deviceState struct {
	healthy bool
	// numa are the IDs of the NUMA nodes that the device is attached to.
	numa []int64
}

// registrationServer is the service at which plugins register.
type registrationServer struct {
	pluginapi.UnimplementedRegistrationServer
	m *Manager
}

// Register implements pluginapi.RegistrationServer.
func (s registrationServer) Register(ctx context.Context, r *pluginapi.RegisterRequest) (*pluginapi.Empty, error) {
	err := s.m.checkPlugin(r.ResourceName, []string{r.Version})
	if err == nil && !filepath.IsLocal(r.Endpoint) {
		err = fmt.Errorf("the endpoint %q is not the name of a socket in %s", r.Endpoint, pluginapi.DevicePluginPath)
	}
	if err == nil {
		err = s.m.connect(ctx, r.ResourceName, filepath.Join(s.m.cfg.Dir, r.Endpoint))
	}
	if err != nil {
		s.m.warn(fmt.Sprintf("%.253q", r.ResourceName), "cannot register: "+pluginwatcher.ShortError(err).Error())
	}
	return &pluginapi.Empty{}, err
}

// Register implements pluginwatcher.Handler, for plugins that the kubelet finds.
func (m *Manager) Register(ctx context.Context, p pluginwatcher.Plugin) error {
	if err := m.checkPlugin(p.Name, p.Versions); err != nil {
		return err
	}
	return m.connect(ctx, p.Name, m.cfg.Real(p.Endpoint))
}

// Deregister implements pluginwatcher.Handler.
func (m *Manager) Deregister(_ context.Context, p pluginwatcher.Plugin) {
	m.mu.Lock()
	var found *plugin
	if r := m.resources[p.Name]; r != nil {
		for _, one := range r.plugins {
			if one.endpoint == m.cfg.Real(p.Endpoint) {
				found = one
			}
		}
	}
	m.mu.Unlock()
	if found != nil {
		m.disconnect(found)
	}
}

func (m *Manager) checkPlugin(resource string, versions []string) error {
	if !slices.Contains(versions, pluginapi.Version) {
		return fmt.Errorf("requested API version %q is not supported by kubelet. Supported version is %q", versions, pluginapi.SupportedVersions)
	}
	if !isResourceName(resource) {
		return fmt.Errorf("the ResourceName %q is invalid", resource)
	}
	return nil
}

func isQualified(name string) bool {
	return !strings.HasPrefix(name, corev1.DefaultResourceRequestsPrefix) && len(validation.IsQualifiedName(corev1.DefaultResourceRequestsPrefix+name)) == 0
}

// connect connects to a plugin and starts watching its devices.
func (m *Manager) connect(ctx context.Context, resource, socket string) error {
	if err := m.registrations.Wait(ctx); err != nil {
		return fmt.Errorf("too many plugins are registering: %w", err)
	}
	conn, err := pluginwatcher.Dial(socket, maxMessage)
	if err != nil {
		return err
	}
	p := &plugin{resource: resource, endpoint: socket, client: pluginapi.NewDevicePluginClient(conn), close: conn.Close}
	ctx, cancel := context.WithTimeout(ctx, shortCall)
	defer cancel()
	if p.options, err = p.client.GetDevicePluginOptions(ctx, &pluginapi.Empty{}, grpc.WaitForReady(true)); err != nil {
		return errors.Join(fmt.Errorf("failed to get device plugin options: %w", err), p.close())
	}
	isNew, err := m.add(p)
	if err != nil {
		return errors.Join(err, p.close())
	}
	if isNew {
		if err := m.save(); err != nil {
			m.cfg.Log.Warn("cannot record the name of a resource", "resource", resource, "err", err)
		}
	}
	if err := m.spawn(func(ctx context.Context) { m.watch(ctx, p) }); err != nil {
		m.disconnect(p)
		return err
	}
	m.cfg.Log.Info("device plugin registered", "resource", resource)
	return nil
}

// add makes a plugin the one in use for its resource, and reports whether the resource is new.
func (m *Manager) add(p *plugin) (isNew bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.resources[p.resource]
	if r == nil {
		if len(m.resources) >= maxResources && !m.forgetOne() {
			return false, fmt.Errorf("device plugins of this node already provide %d resources, which is the limit", maxResources)
		}
		r, isNew = &provided{}, true
		m.resources[p.resource] = r
	}
	for _, old := range slices.Clone(r.plugins) {
		if old.endpoint == p.endpoint { // it has started again
			r.remove(old)
			old.close() // this ends its watch
		}
	}
	if len(r.plugins) >= maxPlugins {
		return false, fmt.Errorf("%d other plugins already provide this resource", len(r.plugins))
	}
	r.plugins = append(r.plugins, p)
	return isNew, nil
}

// forgetOne forgets a resource whose plugin is gone, if there is one. m.mu must be held.
func (m *Manager) forgetOne() bool {
	for name, r := range m.resources {
		if len(r.plugins) == 0 && time.Since(r.stopped) >= stopGrace && len(m.users(name)) == 0 {
			delete(m.resources, name)
			return true
		}
	}
	return false
}

// watch follows the plugin's devices until it stops.
func (m *Manager) watch(ctx context.Context, p *plugin) {
	defer m.disconnect(p)
	silent := time.AfterFunc(listTimeout, func() { m.warn(p.resource, "it has registered, but does not list its devices") })
	defer silent.Stop()
	stream, err := p.client.ListAndWatch(ctx, &pluginapi.Empty{})
	limit := rate.NewLimiter(rate.Every(updateInterval), maxUpdates)
	for err == nil {
		var list *pluginapi.ListAndWatchResponse
		if list, err = stream.Recv(); err == nil {
			silent.Stop()
			m.update(p, list.Devices)
			err = limit.Wait(ctx)
		}
	}
	if ctx.Err() != nil || errors.Is(err, io.EOF) {
		return
	}
	switch status.Code(err) {
	case codes.Canceled, codes.Unavailable: // it has stopped, or its connection was closed
	default:
		m.warn(p.resource, "cannot list its devices: "+pluginwatcher.ShortError(err).Error())
	}
}

// update replaces the plugin's devices.
func (m *Manager) update(p *plugin, list []*pluginapi.Device) {
	devices, healthy, invalid := map[string]deviceState{}, 0, 0
	for _, d := range list[:min(len(list), maxDevices+1)] {
		if d.ID == "" || len(d.ID) > maxID || !utf8.ValidString(d.ID) {
			invalid++
			continue
		}
		s := deviceState{healthy: d.Health == pluginapi.Healthy}
		for _, n := range d.Topology.GetNodes() {
			s.numa = append(s.numa, n.GetID())
		}
		devices[d.ID] = s
	}
	for _, d := range devices {
		if d.healthy {
			healthy++
		}
	}
	if invalid > 0 {
		m.warn(p.resource, fmt.Sprintf("%d devices have no valid ID and are ignored", invalid))
	}
	m.mu.Lock()
	others := -len(p.devices)
	for _, r := range m.resources {
		for _, one := range r.plugins {
			others += len(one.devices)
		}
	}
	tooMany := others+len(devices) > maxDevices
	if tooMany {
		devices, healthy = map[string]deviceState{}, 0
	}
	old := p.devices
	changed := len(old) != len(devices) || p.healthy != healthy || old == nil
	p.devices, p.healthy = devices, healthy
	affected := m.affected(p, old)
	m.mu.Unlock()
	if tooMany {
		m.warn(p.resource, fmt.Sprintf("it has %d devices, but a node can have at most %d of all plugins, so none of them can be used", len(list), maxDevices))
	}
	if changed {
		m.cfg.ResourcesChanged()
	}
	if len(affected) > 0 {
		m.cfg.HealthChanged(affected)
	}
}

// disconnect removes a plugin that has stopped. Containers keep its devices.
func (m *Manager) disconnect(p *plugin) {
	m.mu.Lock()
	r := m.resources[p.resource]
	if r == nil || !slices.Contains(r.plugins, p) {
		m.mu.Unlock()
		return // it was replaced
	}
	used := r.remove(p)
	gone := used && r.plugin() == nil
	affected := m.users(p.resource)
	m.mu.Unlock()
	if err := p.close(); err != nil {
		m.cfg.Log.Debug("cannot close the connection to a device plugin", "resource", p.resource, "err", err)
	}
	if !used {
		return
	}
	if gone {
		m.cfg.Log.Info("device plugin stopped, its devices cannot be allocated until it registers again", "resource", p.resource)
		time.AfterFunc(stopGrace, m.cfg.ResourcesChanged)
	}
	m.cfg.ResourcesChanged()
	if len(affected) > 0 {
		m.cfg.HealthChanged(affected)
	}
}

// removeSockets removes the sockets of plugins, which tells running ones to register again.
func removeSockets(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create the directory of device plugins: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Type() != fs.ModeSocket {
			continue
		}
		if err := atomicfile.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
