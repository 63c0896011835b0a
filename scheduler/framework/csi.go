package framework

import (
	"context"
	"strings"
	"sync/atomic"

	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/informers"
)

// CSI provides the kinds that describe CSI drivers. Their informers start with the first pod that needs
// them, because many clusters have no driver.
type CSI struct {
	Nodes       storagelisters.CSINodeLister
	Drivers     storagelisters.CSIDriverLister
	Capacities  storagelisters.CSIStorageCapacityLister
	Attachments storagelisters.VolumeAttachmentLister

	factory informers.Factory
	// onStart is called once, when the informers have synced.
	onStart func()
	started atomic.Bool
}

// NewCSI returns a CSI that uses factory. onStart is called when the informers have started.
func NewCSI(factory informers.Factory, onStart func()) *CSI {
	return &CSI{factory: factory, onStart: onStart}
}

// Start starts the informers. It must be called before the listers are used, and not concurrently.
func (c *CSI) Start(ctx context.Context) error {
	if c.started.Load() {
		return nil
	}
	c.Nodes, c.Drivers = c.factory.CSINodes().Lister(), c.factory.CSIDrivers().Lister()
	c.Capacities, c.Attachments = c.factory.CSIStorageCapacities().Lister(), c.factory.VolumeAttachments().Lister()
	if err := c.factory.Require(ctx); err != nil {
		return err
	}
	c.started.Store(true)
	c.onStart()
	return nil
}

// HasStarted reports whether Start was successful. Without a driver in use, it never is.
func (c *CSI) HasStarted() bool { return c.started.Load() }

// MayBeCSI reports whether the provisioner of a storage class may be a CSI driver, whose volumes can have
// the restrictions that CSI describes.
func MayBeCSI(provisioner string) bool {
	return provisioner != "" && provisioner != volume.NotSupportedProvisioner && !strings.HasPrefix(provisioner, "skiff.io/")
}
