package kubelet

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"skiff/agent/kubelet/device"
	"skiff/agent/kubelet/dra"
	"skiff/agent/kubelet/pluginwatcher"
	"skiff/agent/kubelet/podresources"
	"skiff/agent/kubelet/rootdir"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/csi"
	"skiff/agent/kubelet/volume/iscsi"
	"skiff/agent/kubelet/volume/iscsi/initiator"
	"skiff/internal/chans"
)

// pluginRetry is the delay before plugins are watched again after an error.
const pluginRetry = 10 * time.Second

// makePlugins creates what connects the kubelet to the plugins on the node, and the drivers that need the same objects.
func (k *Kubelet) makePlugins(tokens volume.Tokens) {
	k.rootDir = rootdir.New(k.cfg.DataDir, k.podsDir())
	reader, server := csi.ClientReader(k.deps.Client), serverState{offline: k.deps.Offline}
	if k.deps.Offline != nil {
		reader = k.deps.Offline.CSIReader(reader)
	}
	k.csi = csi.New(csi.Config{
		NodeName: k.cfg.NodeName, PodsDir: k.podsDir(), Paths: k.rootDir, Reader: reader, Client: k.deps.Client, ServerDown: server.down,
		Tokens: tokens, Mounter: volume.HostMounter{}, GetNode: k.node.get, WaitForNode: k.node.waitFor,
		DriversChanged: func() { k.pods.RetryVolumes() }, InUseChanged: k.nodeStatus.syncSoon, Events: k.events.recorder, Log: k.log,
	})
	k.makeDevices()
	k.claims = dra.New(dra.Config{
		NodeName: k.cfg.NodeName, Client: k.deps.Client.ResourceV1(), Real: k.rootDir.Real,
		RecordFile: filepath.Join(k.cfg.DataDir, "claims.json"), BootID: k.resources.machine.bootID,
		Changed: func() { k.pods.RetryClaims() }, HealthChanged: func(pods []types.UID) { k.pods.HealthChanged(pods) }, Log: k.log,
	})
	k.iscsiSessions = initiator.New(iscsi.SessionPrefix(k.podsDir(), k.cfg.NodeName), k.log)
	if err := k.iscsiSessions.Resume(); err != nil {
		k.log.Warn("cannot watch the sessions with iSCSI targets", "err", err)
	}
	k.iscsi = iscsi.New(iscsi.Config{
		NodeName: k.cfg.NodeName, PodsDir: k.podsDir(), Secrets: reader, Mounter: volume.HostMounter{}, Sessions: k.iscsiSessions,
		WaitForNode: k.node.waitFor, InUseChanged: k.nodeStatus.syncSoon, Log: k.log,
	})
}

// volumesInUse returns the volumes that must not be detached from the node.
func (k *Kubelet) volumesInUse() []corev1.UniqueVolumeName {
	if k.csi == nil || k.iscsi == nil {
		return nil // the runtime is not known yet, so no pod has been started
	}
	return slices.Concat(k.csi.VolumesInUse(), k.iscsi.VolumesInUse())
}

// addDevices adds the devices of device plugins to the node's resources.
func (k *Kubelet) addDevices(known, capacity, allocatable corev1.ResourceList) {
	if k.devices != nil {
		k.devices.Resources(known, capacity, allocatable)
	}
}

// runPlugins registers plugins and looks after the volumes of CSI drivers until ctx is canceled. It starts with the first pod that can be one.
func (k *Kubelet) runPlugins(ctx context.Context) error {
	if err := k.rootDir.Resume(); err != nil {
		k.log.Warn("cannot prepare the directory for plugins", "err", err)
	}
	select {
	case <-k.rootDir.Ready():
	case <-ctx.Done():
		return ctx.Err()
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { k.csi.Run(ctx) })
	k.claims.Resume()
	defer k.claims.Close()
	watcher := pluginwatcher.Watcher{Dir: k.rootDir.Registry(), Handlers: map[string]pluginwatcher.Handler{
		registerapi.CSIPlugin: k.csi, registerapi.DevicePlugin: k.devices, registerapi.DRAPlugin: k.claims,
	}, Log: k.log}
	for {
		err := watcher.Run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		k.log.Error("cannot watch for plugins, retrying", "err", err)
		if !chans.Sleep(ctx, pluginRetry) {
			return ctx.Err()
		}
	}
}

// makeDevices creates the manager of device plugins.
func (k *Kubelet) makeDevices() {
	k.devices = device.New(device.Config{
		Dir: k.rootDir.DevicePlugins(), Real: k.rootDir.Real, RecordFile: filepath.Join(k.cfg.DataDir, "devices.json"), BootID: k.resources.machine.bootID,
		ResourcesChanged: func() {
			k.nodeStatus.syncSoon()
			k.pods.DevicesChanged()
		},
		HealthChanged: func(pods []types.UID) { k.pods.HealthChanged(pods) },
		Warn:          func(message string) { k.events.node(corev1.EventTypeWarning, "DevicePluginFailed", message) }, Log: k.log,
	})
}

// runDevices serves device plugins and the pod resources API until ctx is canceled.
func (k *Kubelet) runDevices(ctx context.Context) error {
	resources := podresources.Server{Pods: k.pods.Active, Devices: k.devices, Claims: k.claims}
	if k.resourceManager != nil {
		resources.Assignments = k.resourceManager
	}
	var g errgroup.Group
	for what, run := range map[string]func(context.Context) error{
		"device plugins cannot register":         k.devices.Run,
		"the pod resources API is not available": func(ctx context.Context) error { return resources.Run(ctx, k.rootDir.PodResources()) },
	} {
		g.Go(func() error {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				k.log.Error(what+", restart skiff after fixing the cause", "err", err)
			}
			return nil
		})
	}
	return g.Wait()
}
