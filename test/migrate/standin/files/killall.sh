#!/bin/sh
# Does what k3s-killall.sh does, in the same order and with as little care for what belongs to others.
data=${K3S_DATA_DIR:-/var/lib/rancher/k3s}

for unit in /etc/systemd/system/k3s*.service; do
	[ ! -s "$unit" ] || systemctl stop "${unit##*/}"
done

family() {
	echo "$1"
	for child in $(pgrep --parent "$1"); do family "$child"; done
}
for shim in $(pgrep --full "$data/data/[^/]*/bin/containerd-shim"); do
	family "$shim" | xargs kill -9
done

for prefix in /run/k3s /var/lib/kubelet/pods /var/lib/kubelet/plugins /run/netns/cni-; do
	cut -d ' ' -f 2 /proc/self/mounts | grep "^$prefix" | sort -r | while read -r point; do
		umount -f "$point" && rm -rf "$point"
	done
done
ip netns show | grep -o '^[^ ]*cni-[^ ]*' | xargs -r -n 1 ip netns delete

ports=$(ip -oneline link show | sed -n 's/^[0-9]*: \([^@:]*\).* master cni0.*/\1/p')
for link in $ports cni0 flannel.1 flannel-v6.1 kube-ipvs0 flannel-wg flannel-wg-v6; do
	ip link delete "$link" 2>/dev/null
done
rm -rf /var/lib/cni
for tool in iptables ip6tables; do
	$tool-save | grep -v -e KUBE- -e CNI- | grep -vi flannel | $tool-restore
done
