package rules

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// servers finds those that the leader cannot reach. It knows that long before their nodes count as lost.
func servers(c *Cluster) {
	for _, s := range c.Servers {
		p := critical.Problem("NodeLost", "server "+s.ID+" is unreachable", lostAdvice(s.ID))
		if s.Foreign {
			p = critical.Problem("ServerSplitOff", "server "+s.ID+" was recovered or restored, and belongs to another half of the cluster", "run `skiff status` there")
		}
		if !s.Reachable {
			c.reportDown(s.ID, metav1.NewTime(s.LastSeen), p)
		}
	}
}
