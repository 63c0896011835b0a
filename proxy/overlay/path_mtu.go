package overlay

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"
)

// MTUAnnotation is the annotation with the MTU of a node's pods, in bytes. Other nodes send them no
// larger packets, so that they do not depend on ICMP messages from the networks in between. Nodes with
// the usual MTU, which is what fits Ethernet, do not have it.
const MTUAnnotation = "skiff.io/pod-mtu"

// publishTimeout limits how long an unreachable server keeps the overlay from its other work.
const publishTimeout = 5 * time.Second

// usualMTU returns the MTU of a node's pods if its uplink is plain Ethernet.
func (m Mode) usualMTU(n Node) int {
	return defaultMTU - m.overhead(len(n.Addresses) > 0 && n.Addresses[0].Is6())
}

// noteUplink calls OnNarrower if the uplink's MTU has shrunk since the last call.
func (o *Overlay) noteUplink(self Node) {
	l, ok := o.underlay.uplink(self.Addresses)
	if !ok {
		return
	}
	if l.MTU < o.uplinkMTU && o.cfg.OnNarrower != nil {
		o.cfg.OnNarrower()
	}
	o.uplinkMTU = l.MTU
}

// publishMTU updates this node's MTUAnnotation.
func (o *Overlay) publishMTU(ctx context.Context, self Node) error {
	mtu := o.mtu
	if o.mode == None || mtu == o.mode.usualMTU(self) {
		mtu = 0
	}
	if o.cfg.PublishMTU == nil || self.MTU == mtu {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	if err := o.cfg.PublishMTU(ctx, mtu); err != nil {
		return fmt.Errorf("publish the MTU of this node's pods: %w", err)
	}
	return nil
}

// routeMTU returns the MTU of the route to another node's block, 0 if that of the link will do.
func (p planner) routeMTU(n Node, block netip.Prefix) int {
	least := MinMTU
	if block.Addr().Is6() {
		least = minMTU6
	}
	if mtu := max(cmp.Or(n.MTU, p.mode.usualMTU(n)), least); mtu < p.mtu {
		return mtu
	}
	return 0
}
