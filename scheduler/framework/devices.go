package framework

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
)

// WatchingPlugin is a plugin that starts informers of its own when the first pod needs them.
type WatchingPlugin interface {
	Plugin
	// Watch is called before the first cycle. The plugin passes the changes that it sees to notify, until
	// stop is called after the last cycle.
	Watch(notify func(ClusterEvent)) (stop func())
}

// Watch calls Watch for the plugins that have it.
func (f *Framework) Watch(notify func(ClusterEvent)) (stop func()) {
	var stops []func()
	for _, p := range plugins[WatchingPlugin](f.list) {
		stops = append(stops, p.Watch(notify))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// MayBeDevice reports whether a DeviceClass can provide a resource (KEP-5004).
func MayBeDevice(name corev1.ResourceName) bool {
	return strings.HasPrefix(string(name), resourcev1.ResourceDeviceClassPrefix) ||
		strings.Contains(string(name), "/") && !strings.Contains(string(name), corev1.ResourceDefaultNamespacePrefix)
}

// DeviceClasses maps the extended resources that a pod requests to the names of the DeviceClasses that
// provide them. DynamicResources finds them in PreFilter, and NodeResourcesFit leaves them to it.
type DeviceClasses map[corev1.ResourceName]string

// DeviceClassesKey is the key of the DeviceClasses in a CycleState.
const DeviceClassesKey = "DeviceClasses"

// Provide reports whether a class provides the resource on the node. A device plugin takes precedence.
func (d DeviceClasses) Provide(name corev1.ResourceName, node *NodeInfo) bool {
	return d[name] != "" && node.Allocatable.Scalar[name] == 0
}
