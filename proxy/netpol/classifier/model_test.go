package classifier

import (
	"cmp"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/protocol/networkpolicy"
)

// allows evaluates the policies as the API documents them, with upstream's selectors.
func (w *world) allows(pod *networkpolicy.Pod, d networkpolicy.Direction, conn connection) bool {
	if action := w.firstAction(networkpolicy.AdminTier, pod, d, conn); action != networkpolicy.Pass {
		return action == networkpolicy.Allow
	}
	if len(w.selecting(networkpolicy.NetworkPolicyTier, pod, d)) > 0 {
		return w.firstAction(networkpolicy.NetworkPolicyTier, pod, d, conn) == networkpolicy.Allow
	}
	return w.firstAction(networkpolicy.BaselineTier, pod, d, conn) != networkpolicy.Deny
}

func (w *world) selecting(tier networkpolicy.Tier, pod *networkpolicy.Pod, d networkpolicy.Direction) (list []*networkpolicy.Policy) {
	for _, o := range w.objects {
		if p := o.Policy; p != nil && p.Tier == tier && w.selects(p.Subject, pod) && (p.Namespace == "" || p.Isolates[d]) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b *networkpolicy.Policy) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Name, b.Name))
	})
	return list
}

func (w *world) firstAction(tier networkpolicy.Tier, pod *networkpolicy.Pod, d networkpolicy.Direction, conn connection) networkpolicy.Action {
	destination := pod
	if d == networkpolicy.Egress {
		destination = w.podAt(conn.peer)
	}
	for _, p := range w.selecting(tier, pod, d) {
		for _, r := range p.Rules[d] {
			if anyOrNone(r.Peers, func(peer networkpolicy.Peer) bool { return w.isPeer(peer, d, conn.peer) }) &&
				anyOrNone(r.Ports, func(port networkpolicy.Port) bool { return isPort(port, destination, conn.port) }) {
				return r.Action
			}
		}
	}
	return networkpolicy.Pass
}

func anyOrNone[T any](list []T, f func(T) bool) bool {
	return len(list) == 0 || slices.ContainsFunc(list, f)
}

func (w *world) podAt(ip netip.Addr) *networkpolicy.Pod {
	for _, o := range w.objects {
		if o.Pod != nil && slices.Contains(o.Pod.IPs, ip) {
			return o.Pod
		}
	}
	return nil
}

func (w *world) isPeer(peer networkpolicy.Peer, d networkpolicy.Direction, ip netip.Addr) bool {
	switch pod, node := w.podAt(ip), w.objects["node"].Node; {
	case peer.Pods != nil:
		return pod != nil && w.selects(*peer.Pods, pod) && (d == networkpolicy.Ingress || !pod.SourceOnly)
	case peer.Nodes != nil:
		return node != nil && slices.Contains(node.IPs, ip) && upstreamMatches(*peer.Nodes, node.Labels)
	}
	return peer.CIDR.Contains(ip) && !slices.ContainsFunc(peer.Except, func(p netip.Prefix) bool { return p.Contains(ip) })
}

func isPort(p networkpolicy.Port, destination *networkpolicy.Pod, port Port) bool {
	if p.Name == "" {
		return p.Protocol == port.Protocol() && p.First <= port.Number() && port.Number() <= p.Last
	}
	return destination != nil && slices.Contains([]uint8{0, port.Protocol()}, p.Protocol) &&
		slices.Contains(destination.Ports, networkpolicy.Port{Name: p.Name, Protocol: port.Protocol(), First: port.Number(), Last: port.Number()})
}

func (w *world) selects(s networkpolicy.PodSelector, pod *networkpolicy.Pod) bool {
	namespace := cmp.Or(w.objects[pod.Namespace].Namespace, &networkpolicy.Namespace{})
	return cmp.Or(s.Namespace, pod.Namespace) == pod.Namespace && upstreamMatches(s.Namespaces, namespace.Labels) && upstreamMatches(s.Pods, pod.Labels)
}

func upstreamMatches(s metav1.LabelSelector, set labels.Set) bool {
	selector, err := metav1.LabelSelectorAsSelector(&s)
	if err != nil {
		panic(err)
	}
	return selector.Matches(set)
}
