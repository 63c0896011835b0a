package rules

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
	"skiff/store"
)

// nodes finds those that cannot run pods, or evict them.
func nodes(c *Cluster) {
	for _, n := range c.Nodes {
		ready := ptr.Deref(nodeutil.ReadyCondition(n), corev1.NodeCondition{LastTransitionTime: n.CreationTimestamp})
		reachable := slices.Contains(c.Connected, n.Name) || slices.ContainsFunc(c.Servers, func(s store.Server) bool { return s.ID == n.Name })
		switch since := ready.LastTransitionTime; {
		case c.isUnreachable(n.Name):
		case handover.IsHeld(n):
			notMoved(c, n)
		case ready.Status == corev1.ConditionTrue:
			pressure(c, n)
		case ready.Message == "node is shutting down":
			c.reportDown(n.Name, since, critical.Problem("NodeLost", "node "+n.Name+" has been shut down", lostAdvice(n.Name)))
		case ready.Status == corev1.ConditionFalse:
			cause := "node " + n.Name + " is NotReady"
			if strings.Contains(ready.Message, "container runtime is down") {
				cause += ", because its container runtime does not work"
			} else if strings.Contains(strings.ToLower(ready.Message), "network") {
				cause += ", because it has no pod network"
			}
			p := critical.Problem("NodeNotReady", cause, "run `skiff check` there, and see its log")
			switch {
			case strings.Contains(ready.Message, "--disable pod-network"):
				p.Advice = "install a pod network such as Cilium, Calico or flannel; if there is one, see its pod on that node"
			case strings.Contains(ready.Message, "the network configuration "):
				p.Advice = "correct the network configuration there; the node recovers by itself"
			case n.Spec.PodCIDR == "":
				p.Advice = "it has no podCIDR: check that cluster-cidr has room for another node"
			}
			if nodeutil.ReportsPods(n) {
				p.Advice += "; meanwhile it starts no pods, but those that are ready stay"
			}
			c.reportDown(n.Name, since, p.Quoting(ready.Message)).needing(nodeUpdates)
		default:
			if f := c.reportDown(n.Name, since, critical.Problem("NodeLost", "node "+n.Name+" has stopped reporting", lostAdvice(n.Name))); reachable {
				f.needing(nodeUpdates)
			}
		}
	}
}

// notMoved reports a box of k3s. The line that moves it has a token, so it is no part of a problem.
func notMoved(c *Cluster, n *corev1.Node) {
	giveUp := "; to give it up, switch it off, then: skiff kubectl delete node " + n.Name
	p := warning.Problem("NodeNotMoved", "node "+n.Name+" has not moved from k3s yet, and its pods wait for it", "run the line there that `skiff status` prints on a server"+giveUp)
	switch {
	case handover.PhaseOf(n) == handover.Waiting && nodeutil.IsReady(n): // a backup from before it moved was restored
		p.Cause, p.Advice = "node "+n.Name+" runs Skiff, but its pods are held for k3s", "if its move is over: skiff kubectl annotate node "+n.Name+" "+handover.PhaseAnnotation+"-"
	case handover.PhaseOf(n) == handover.Joining:
		p.Cause, p.Advice = "node "+n.Name+" has not completed its move from k3s", "if `skiff migrate status` there shows nothing under way, run its line again"+giveUp
	}
	c.reportDown(n.Name, metav1.Time{}, p)
}

func lostAdvice(node string) string {
	return "check its power and its network, and run `skiff status` there; if it is gone for good: skiff node remove " + node
}

// reportDown adds the finding of a node that explains the problems of all that is on it.
func (c *Cluster) reportDown(node string, since metav1.Time, p health.Problem) *finding {
	return c.reportNode(node, since, p).breaking(health.Node(node), room(node)).affecting(c.users[health.Node(node)]...)
}

func pressure(c *Cluster, n *corev1.Node) {
	const effect = "; until a few minutes later, it may evict pods, and new ones may stay Pending"
	for _, condition := range n.Status.Conditions {
		add := func(p health.Problem) *finding {
			return c.reportNode(n.Name, condition.LastTransitionTime, p).breaking(room(n.Name))
		}
		switch node := "node " + n.Name; {
		case condition.Status != corev1.ConditionTrue:
		case condition.Type == corev1.NodeDiskPressure:
			add(critical.Problem("DiskFull", node+" is low on disk space", "free some there"+effect)).breaking(disk(n.Name))
		case condition.Type == corev1.NodeMemoryPressure:
			add(warning.Problem("MemoryPressure", node+" is low on memory", "set limits, or move pods elsewhere"+effect))
		case condition.Type == corev1.NodePIDPressure:
			add(warning.Problem("PIDPressure", node+" is low on process IDs", "find the pod that starts so many processes"+effect))
		case condition.Type == corev1.NodeNetworkUnavailable:
			add(critical.Problem("NodeNotReady", node+" has no pod network", "see the log of its network plugin").Quoting(condition.Message))
		}
	}
}
