package main

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// runFlannel connects pods as flannel does with VXLAN: with its links, routes, rules, files and annotations.
func (n *node) runFlannel(client kubernetes.Interface, pods string) {
	done := map[string]bool{}
	connect := func(o any) {
		node := o.(*corev1.Node)
		if done[node.Name] || node.Spec.PodCIDR == "" {
			return
		}
		subnet := netip.MustParsePrefix(node.Spec.PodCIDR)
		if node.Name == n.name {
			n.setUpFlannel(pods, subnet)
			done[node.Name] = true
		} else if ip := node.Annotations["flannel.alpha.coreos.com/public-ip"]; ip != "" {
			check(run("sh", "-ec", `ip neighbour replace $2 lladdr $3 dev flannel.1 nud permanent
				bridge fdb replace $3 dev flannel.1 dst $0
				ip route replace $1 via $2 dev flannel.1 onlink`, ip, subnet.String(), subnet.Addr().String(), tunnelMAC(ip)))
			done[node.Name] = true
		}
	}
	check(run("sh", "-ec", `[ -e /sys/class/net/flannel.1 ] || ip link add flannel.1 address $1 mtu 1450 type vxlan id 1 local $0 dev eth0 dstport 8472 nolearning
		ip link set flannel.1 up`, n.ip, tunnelMAC(n.ip)))
	nodes := informers.NewSharedInformerFactory(client, 0).Core().V1().Nodes().Informer()
	must(nodes.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: connect, UpdateFunc: func(_, o any) { connect(o) }}))
	nodes.Run(nil)
}

func tunnelMAC(ip string) string {
	b := netip.MustParseAddr(ip).As4()
	return fmt.Sprintf("02:f1:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
}

func (n *node) setUpFlannel(pods string, subnet netip.Prefix) {
	check(run("sh", "-ec", `ip address replace $1/32 dev flannel.1
		sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
		if iptables -t nat -N FLANNEL-POSTRTG; then
			iptables -t nat -A POSTROUTING -j FLANNEL-POSTRTG
			iptables -t nat -A FLANNEL-POSTRTG -s $0 ! -d $0 -j MASQUERADE
			iptables -N FLANNEL-FWD
			iptables -A FORWARD -j FLANNEL-FWD
			iptables -A FLANNEL-FWD -s $0 -j ACCEPT
			iptables -A FLANNEL-FWD -d $0 -j ACCEPT
		fi`, pods, subnet.Addr().String()))
	write("/run/flannel/subnet.env", fmt.Sprintf("FLANNEL_NETWORK=%s\nFLANNEL_SUBNET=%s/%d\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=true\n", pods, subnet.Addr().Next(), subnet.Bits()), 0o644)
	// The first plugin is what flannel's would delegate to.
	write(n.agent("etc/cni/net.d/10-flannel.conflist"), fmt.Sprintf(`{"name": "cbr0", "cniVersion": "1.0.0", "plugins": [
  {"type": "bridge", "bridge": "cni0", "mtu": 1450, "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": %q}},
  {"type": "portmap", "capabilities": {"portMappings": true}}
]}
`, subnet), 0o644)
	const prefix = "flannel.alpha.coreos.com/"
	n.patchNode(map[string]string{
		prefix + "backend-type": "vxlan", prefix + "backend-data": jsonOf(object{"VNI": 1, "VtepMAC": tunnelMAC(n.ip)}),
		prefix + "kube-subnet-manager": "true", prefix + "public-ip": n.ip,
	})
}
