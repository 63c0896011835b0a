#!/bin/sh
# Runs at each boot, and makes a container look more like a machine.
hostname -F /etc/hostname
ln -sfn /run /var/run
mount --make-rshared /
ip route replace default via 192.0.2.254 # nobody
mknod /dev/kmsg c 1 3                    # /dev/null

# The kubelet would change these settings for the whole machine.
mkdir /run/sysctl
for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes kernel/random/boot_id; do
	cat /proc/sys/$name >"/run/sysctl/${name##*/}"
	mount --bind "/run/sysctl/${name##*/}" /proc/sys/$name
done
cat /proc/sys/kernel/random/uuid >/run/sysctl/boot_id
