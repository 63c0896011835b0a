package node

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"skiff/internal/host/hostnet"
	"skiff/proxy/overlay"
	"skiff/runtime/cni"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

// ClaimPodCIDRs ensures that the cluster's pod addresses are routed to this node's pods. A node
// that ran here from another data directory leaves its bridge behind, with the same addresses and
// maybe with running pods. Without pods, ClaimPodCIDRs removes the bridge, which that node creates
// again when it needs it. With pods, it returns an error. The caller must hold the lock of
// LockHost.
func ClaimPodCIDRs(dataDir string, clusterCIDRs []netip.Prefix) error {
	others, err := hostnet.OtherPodNetworks(instance.Of(dataDir).Bridge())
	if err != nil {
		return fmt.Errorf("look for pod networks of other data directories: %w", err)
	}
	for _, o := range others {
		in, ok := instance.OfBridge(o.Link)
		network, overlaps := o.Overlaps(clusterCIDRs)
		if !ok || !overlaps {
			continue
		}
		if o.Pods > 0 {
			return &OtherPodsError{DataDir: containerd.DataDirOf(in), Network: network, Link: o.Link}
		}
		if err := errors.Join(cni.ConfigForInstance(in).Remove(), overlay.Remove(in.Overlay())); err != nil {
			return fmt.Errorf("remove %s, which a node with another data directory left behind: %w", o.Link, err)
		}
	}
	return nil
}

// OtherPodsError reports that pods of another data directory use the cluster's addresses.
type OtherPodsError struct {
	// DataDir is empty if it is unknown.
	DataDir string
	Network netip.Prefix
	Link    string
}

// Error implements error.
func (o *OtherPodsError) Error() string {
	dir := cmp.Or(o.DataDir, "DIR")
	return fmt.Sprintf("pods of another data directory still use addresses in %s (%s): stop them with `skiff killall --data-dir %s`, or start skiff with that data directory", o.Network, o.Link, dir)
}
