package rules

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
	"skiff/store"
)

// quorum says why there is no leader.
func quorum(c *Cluster) {
	p := critical.Problem("QuorumLost", "the servers have not elected a leader, so the cluster cannot be changed", "wait a moment, then see their logs")
	var silent []string
	rebooting := true
	for _, s := range c.Servers {
		if !s.Reachable {
			silent, rebooting = append(silent, s.ID), rebooting && c.Boxes[s.ID].Rebooting
		}
	}
	switch self := first(c.Servers, func(s store.Server) bool { return s.ID == c.Self }); {
	case self.Superseded != "":
		p = critical.Problem("ServerSuperseded", "server "+c.Self+" refuses writes, because another half of the cluster has superseded its own", "run `skiff status` there")
	case self.Removed:
		// That is news to nobody but this box, so it has a subject, and is not sent.
		c.report(health.Node(c.Self), metav1.Time{}, critical.Problem("ServerRemoved", "server "+c.Self+" no longer belongs to the cluster, so its pods may also run elsewhere", store.RejoinAdvice("")))
		return
	case self.External:
		p = critical.Problem("DatastoreUnavailable", "server "+c.Self+" cannot use etcd, or a leader is being elected", "check etcd, and see that server's log")
	case len(silent) > 0:
		p.Cause = fmt.Sprintf("there is no quorum: server %s cannot reach %s; pods keep running, but nothing can be changed or checked", c.Self, strings.Join(silent, " and "))
		p.Advice = "start the other servers; if they are gone for good, stop " + c.Self + " and run there: skiff server --recover"
		p.Expected = rebooting || c.Boxes[c.Self].Rebooting || c.isUpgrading()
		if foreign := first(c.Servers, func(s store.Server) bool { return s.Foreign }); foreign.Foreign {
			p.Advice = fmt.Sprintf("%s was recovered or restored, and belongs to another half of the cluster: %s", foreign.ID, store.RejoinAdvice(foreign.Address))
		}
	}
	f := c.report(health.Object{}, metav1.Time{}, p)
	for _, name := range silent {
		f.Objects = append(f.affecting(c.users[health.Node(name)]...).Objects, health.Node(name))
	}
}
