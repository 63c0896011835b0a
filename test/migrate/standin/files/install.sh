#!/bin/sh
# Leaves on a box with systemd what k3s's install.sh leaves, and starts the service.
#
#   [K3S_URL=... K3S_TOKEN=...] install.sh server|agent [FLAG...]
set -eu
here=${0%/*} bin=/usr/local/bin name=k3s
[ "$1" = server ] || name=k3s-$1
unit=/etc/systemd/system/$name.service

for command in kubectl crictl ctr; do
	ln -sf k3s $bin/$command
done
install -m 755 "$here/killall.sh" $bin/k3s-killall.sh
sed "s/^name=.*/name=$name/" "$here/uninstall.sh" >"$bin/$name-uninstall.sh"
chmod 755 "$bin/$name-uninstall.sh"
(umask 077 && export -p | sed -n 's/^export K3S_/K3S_/p' >"$unit.env")

cat >"$unit" <<END
[Unit]
Description=Lightweight Kubernetes
Documentation=https://k3s.io
Wants=network-online.target
After=network-online.target

[Install]
WantedBy=multi-user.target

[Service]
Type=notify
EnvironmentFile=-/etc/default/%N
EnvironmentFile=-/etc/sysconfig/%N
EnvironmentFile=-$unit.env
KillMode=process
Delegate=yes
User=root
LimitNOFILE=1048576
LimitNPROC=infinity
LimitCORE=infinity
TasksMax=infinity
TimeoutStartSec=0
Restart=always
RestartSec=5s
ExecStartPre=-/sbin/modprobe br_netfilter
ExecStartPre=-/sbin/modprobe overlay
ExecStart=$bin/k3s \\
    $1 \\
END
shift
for flag in "$@"; do
	printf "\t'%s' \\\\\n" "$flag" >>"$unit"
done
echo >>"$unit"

systemctl --quiet enable "$unit"
systemctl daemon-reload
systemctl restart "$name"
