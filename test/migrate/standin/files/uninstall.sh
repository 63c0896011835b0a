#!/bin/sh
# Does what k3s-uninstall.sh does. Its recent versions spare what is mounted in the data directory;
# this one does not, like those that many boxes still have.
name=k3s
bin=/usr/local/bin

$bin/k3s-killall.sh
systemctl disable $name
systemctl reset-failed $name
systemctl daemon-reload
rm -f /etc/systemd/system/$name.service /etc/systemd/system/$name.service.env "$0"
! ls /etc/systemd/system/k3s*.service 2>/dev/null || exit 0

for command in kubectl crictl ctr; do
	[ ! -L $bin/$command ] || rm $bin/$command # wherever it leads
done
rm -rf /etc/rancher/k3s /run/k3s /run/flannel "${K3S_DATA_DIR:-/var/lib/rancher/k3s}" /var/lib/kubelet $bin/k3s $bin/k3s-killall.sh
