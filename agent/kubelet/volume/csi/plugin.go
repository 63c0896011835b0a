// Package csi provides volumes through CSI drivers, which run as pods on the node.
//
//	p := csi.New(csi.Config{NodeName: "box", Root: root, Reader: csi.ClientReader(client), ...})
//	volumes := volume.New(volume.Config{Drivers: []volume.Driver{p}, ...})
//	watcher := &pluginwatcher.Watcher{Handlers: map[string]pluginwatcher.Handler{registerapi.CSIPlugin: p}, ...}
//	go p.Run(ctx)
//
// A volume is staged once on the node and published to each of its pods. The files are where drivers
// expect them:
//
//	plugins/kubernetes.io/csi/DRIVER/SHA256(HANDLE)/globalmount              a staged volume
//	plugins/kubernetes.io/csi/volumeDevices/staging/PV                       a staged block device
//	plugins/kubernetes.io/csi/volumeDevices/publish/PV/UID                   a pod's block device
//	pods/UID/volumes/kubernetes.io~csi/PV/mount                              a pod's volume
//
// Beside each of them, or in the pod's directory for a block device, vol_data.json says what it is. These
// files are the only state: a volume is in use while one of them in a pod's directory names it, and Run unstages
// what is left without a user. So a driver or the node may stop at any time.
package csi

import (
	"context"
	"log/slog"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"skiff/agent/kubelet/volume"
)

// Paths translates between the paths that the kubelet and the drivers use.
type Paths interface {
	// Plugins returns the directory of the plugins' files.
	Plugins() string
	// External returns the drivers' name for a path, and Real the path for such a name.
	External(path string) string
	Real(path string) string
}

// Events records events.
type Events interface {
	Event(object runtime.Object, eventType, reason, message string)
}

// Config configures a Plugin. All fields are required.
type Config struct {
	NodeName string
	// PodsDir contains a directory per pod UID.
	PodsDir string
	Paths   Paths
	Reader  Reader
	Client  kubernetes.Interface
	// ServerDown reports whether the API server is unavailable.
	ServerDown func() bool
	Tokens     volume.Tokens
	Mounter    volume.Mounter
	// GetNode returns the last known Node object. WaitForNode waits until ok returns true for it.
	GetNode     func() (*corev1.Node, error)
	WaitForNode func(ctx context.Context, ok func(*corev1.Node) bool) error
	// DriversChanged is called when a driver has become available. Volumes that had to wait for it are
	// then set up again.
	DriversChanged func()
	// InUseChanged is called when the result of VolumesInUse has changed.
	InUseChanged func()
	// Events records events about pods and claims.
	Events Events
	Log    *slog.Logger
}

// Plugin is a volume.Driver for all CSI drivers on the node, and the pluginwatcher.Handler that
// registers them. It is safe for concurrent use.
type Plugin struct {
	cfg   Config
	locks volume.Locks
	inUse volume.AttachedInUse
	// unused makes Run look for volumes that it must unstage.
	unused chan struct{}
	// writing serializes the changes of the node's CSINode.
	writing sync.Mutex

	mu      sync.Mutex
	drivers map[string]*driver
	// registered is closed when the next driver registers. It is nil if nobody waits for one.
	registered chan struct{}
}

// New returns a Plugin.
func New(cfg Config) *Plugin {
	p := &Plugin{cfg: cfg, unused: make(chan struct{}, 1), drivers: map[string]*driver{}}
	p.findAttached()
	return p
}

// Name implements volume.Driver.
func (*Plugin) Name() string { return "csi" }

// Supports implements volume.Driver.
func (*Plugin) Supports(s *volume.Source) bool {
	return s.Volume != nil && s.Volume.Spec.CSI != nil || s.Inline != nil && s.Inline.CSI != nil
}

// ManagesGroup implements volume.Driver. That depends on the CSI driver, which only SetUp asks.
func (*Plugin) ManagesGroup(s *volume.Source) bool {
	r, _ := readRecord(s.Dir) // SetUp has just read or written it
	return r != nil && r.Group != ""
}
