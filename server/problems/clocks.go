package problems

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
)

// clocks compares those of nodes with this server's. A node writes its own time into its lease every few seconds.
type clocks struct {
	looked  time.Time
	renewed map[string]time.Time
	offsets map[string]time.Duration
}

type renewal struct {
	node string
	at   time.Time
}

func renewalOf(l *coordinationv1.Lease) *renewal {
	if l.Spec.RenewTime == nil {
		return nil
	}
	return &renewal{l.Name, l.Spec.RenewTime.Time}
}

// observe returns by how much each node is ahead. Only a renewal that is known to be recent tells that.
func (c *clocks) observe(leases []*renewal) map[string]time.Duration {
	next := clocks{time.Now(), map[string]time.Time{}, map[string]time.Duration{}}
	for _, l := range leases {
		next.renewed[l.node] = l.at
		switch before, seen := c.renewed[l.node]; {
		case !seen || next.looked.Sub(c.looked) > 3*period:
		case before.Equal(l.at):
			next.offsets[l.node] = c.offsets[l.node]
		default:
			next.offsets[l.node] = l.at.Sub(next.looked)
		}
	}
	*c = next
	return c.offsets
}
