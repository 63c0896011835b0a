package k3s

import "slices"

const (
	kubeletArg = "kubelet-arg"
	// withoutIt is what to do about most flags that stop a move.
	withoutIt = "restart k3s without it, and check that your applications work"
)

// keys returns the flags of `k3s server` and `k3s agent`, including hidden ones and those of earlier versions.
func keys() table {
	return slices.Concat(generalKeys(), clusterKeys(), networkKeys(), datastoreKeys(), partKeys(), nodeKeys(), runtimeKeys(), componentKeys())
}

func generalKeys() table {
	return table{
		{"config", agent, "", Needless, (*Plan).ownPath},
		{"data-dir", agent, "", Needless, (*Plan).ownPath},
		converted("debug", agent|boolean, "use `--log-level debug`", sets("log-level", "debug")),
		needless("v vmodule", agent, "`--log-level` is for the whole process"),
		needless("log", agent, "the init system keeps the log"),
		needless("alsologtostderr", agent|boolean, "the log always goes to standard error"),
		converted("enable-pprof", agent|boolean, "use `--profiling`, on servers", (*Plan).profiling),
		needless("supervisor-metrics", boolean, "[all metrics](../operations/metrics.md) are always served"),
		needless("prefer-bundled-bin", agent|boolean, "Skiff uses no programs of the box"),
		{"write-kubeconfig", 0, "", Lost, (*Plan).kubeconfig},
		{"write-kubeconfig-mode write-kubeconfig-group", 0, "only root can read Skiff's kubeconfig; copy it for other users", Lost, (*Plan).kubeconfig},
	}
}

func clusterKeys() table {
	return table{
		converted("bind-address", agent|vital, "", (*Plan).bindAddress),
		renamed("https-listen-port", "https-port", vital),
		same("advertise-address", vital),
		lost("advertise-port", 0, "nodes and pods reach a server at its `--https-port`").unless("0"),
		needless("supervisor-port apiserver-port apiserver-bind-address", 0, "a server has only one port"),
		same("tls-san", commas),
		needless("tls-san-security", boolean, "the certificate only has the server's own names, and those of `--tls-san`"),
		{"server", agent, "", Needless, (*Plan).joining},
		{"token", agent | secret, "", Needless, (*Plan).joining},
		{"token-file", agent, "", Needless, (*Plan).joining},
		needless("agent-token cluster-secret", agent|secret, "`skiff token create` makes tokens for agents or for servers"),
		needless("agent-token-file", 0, "`skiff token create` makes tokens for agents or for servers"),
		needless("cluster-init", boolean, "[other servers can join](../operations/high-availability.md#add-and-remove-servers) every server"),
		{"cluster-reset", boolean, "use `--recover`, for one start", Needless, nil},
		{"cluster-reset-restore-path", 0, "use `skiff backup restore FILE`", Needless, nil},
		needless("lb-server-port", agent, "nodes know all servers, without a local load balancer"),
		needless("disable-apiserver-lb", agent|boolean, "nodes know all servers, without a local load balancer"),
		needless("egress-selector-mode", 0, "servers always reach nodes and pods through the nodes' own connections"),
		needless("secrets-encryption", boolean, "[Secrets are always encrypted](../guides/secrets.md)"),
		needless("secrets-encryption-provider", 0, "[Secrets are always encrypted](../guides/secrets.md)"),
	}
}

func networkKeys() table {
	const noVPN = "Skiff does not log in to a VPN, but [uses one](../guides/networking.md#vpns) with `--node-interface tailscale0`"
	const beforeVPN = "on all boxes, replace it by `flannel-iface: tailscale0`, run `tailscale set --advertise-routes=`, and restart k3s"
	return table{
		same("cluster-cidr service-cidr cluster-dns", commas|vital),
		same("cluster-domain", vital),
		lost("service-node-port-range", 0, "node ports are always from 30000 to 32767; for other ports, use a Service of type LoadBalancer").unless("30000-32767"),
		converted("flannel-backend", vital, "use `--overlay`: wireguard-native is `wireguard`, and none is [`--disable pod-network`](../guides/pod-networks.md)", (*Plan).overlay),
		converted("no-flannel", agent|boolean, "use [`--disable pod-network`](../guides/pod-networks.md), on servers", sets("disable", "pod-network")),
		converted("flannel-iface", agent|vital, "use `--node-interface`", (*Plan).flannelInterface),
		converted("flannel-conf", agent|vital, "Skiff has no flannel; use `--overlay` and `--mtu`", (*Plan).flannelConf),
		lost("flannel-cni-conf", agent, "Skiff has no flannel, but you can [add CNI plugins](../guides/pod-networks.md#add-plugins-to-the-built-in-network) to its network"),
		needless("flannel-ipv6-masq", boolean, "IPv6 is masqueraded too, except towards `--non-masquerade-cidr`"),
		blocks("flannel-external-ip", boolean, "pods on different nodes talk through the nodes' own addresses; connect sites with [a VPN](../guides/networking.md#vpns)",
			"give all boxes addresses at which they reach each other, and restart k3s without it"),
		blocks("vpn-auth", agent|secret, noVPN, beforeVPN),
		blocks("vpn-auth-file", agent, noVPN, beforeVPN),
		needless("servicelb-namespace", 0, "[load balancers](../guides/load-balancers.md) have no pods"),
	}
}

func datastoreKeys() table {
	const notForS3 = "backups to S3 need a server that the box's CAs verify, and the keys in `--backup-s3-access-key` and `--backup-s3-secret-key`"
	return table{
		{"datastore-endpoint", secret, "the same, [for etcd](../operations/etcd.md); for an SQL database, leave it out: Skiff has its own replicated store", Lost, (*Plan).datastore},
		{"datastore-cafile datastore-certfile datastore-keyfile", 0, "", Needless, (*Plan).ownStore},
		needless("kine-tls etcd-expose-metrics", boolean, "Skiff has its own store"),
		needless("etcd-arg", list, "Skiff has its own store"),
		converted("etcd-disable-snapshots", snapshots|boolean, "use `--backup-interval 0`", sets("backup-interval", "0")),
		converted("etcd-snapshot-schedule-cron", snapshots, "use `--backup-interval`, such as 12h", (*Plan).backupInterval),
		renamed("etcd-snapshot-retention", "backup-keep", snapshots),
		converted("etcd-snapshot-dir", snapshots, "use `--backup-to DIRECTORY`", (*Plan).backupDir),
		needless("etcd-snapshot-name etcd-snapshot-reconcile-interval", snapshots, "Skiff names and lists its backups itself"),
		needless("etcd-snapshot-compress", snapshots|boolean, "backups are always compressed"),
		converted("etcd-s3", snapshots|boolean, "use `--backup-to s3://BUCKET/PREFIX`", (*Plan).backupBucket),
		converted("etcd-s3-bucket etcd-s3-folder", snapshots, "use `--backup-to s3://BUCKET/PREFIX`", forBucket((*Plan).setBucket)),
		converted("etcd-s3-endpoint", snapshots, "use `--backup-s3-endpoint https://HOST`", forBucket((*Plan).bucketEndpoint)),
		converted("etcd-s3-insecure", snapshots|boolean, "use `--backup-s3-endpoint http://HOST`", forBucket((*Plan).bucketEndpoint)),
		ofBucket(renamed("etcd-s3-region", "backup-s3-region", snapshots)),
		ofBucket(renamed("etcd-s3-access-key", "backup-s3-access-key", snapshots|secret)),
		ofBucket(renamed("etcd-s3-secret-key", "backup-s3-secret-key", snapshots|secret)),
		lost("etcd-s3-endpoint-ca etcd-s3-config-secret", snapshots, notForS3),
		lost("etcd-s3-skip-ssl-verify", snapshots|boolean, notForS3),
		lost("etcd-s3-session-token", snapshots|secret, notForS3),
		lost("etcd-s3-proxy", snapshots|secret, "set `HTTPS_PROXY` in /etc/default/skiff"),
		lost("etcd-s3-retention", snapshots, "`--backup-keep` applies wherever the backups are"),
		needless("etcd-s3-timeout etcd-s3-bucket-lookup-type", snapshots, "Skiff chooses this itself"),
	}
}

func partKeys() table {
	return table{
		converted("disable", commas, "", (*Plan).disable),
		converted("no-deploy", commas, "use `--disable`", (*Plan).disable),
		converted("disable-scheduler", boolean, "use `--disable scheduler`, on all servers", disables("scheduler")),
		converted("disable-controller-manager", boolean, "use `--disable controllers`, on all servers", disables("controllers")),
		converted("disable-kube-proxy", boolean|vital, "use `--disable proxy`", sets("disable", "proxy")),
		converted("disable-network-policy", boolean|vital, "use `--disable network-policy`", sets("disable", "network-policy")),
		converted("disable-helm-controller", boolean|vital, "use `--disable helm-controller`", sets("disable", "helm-controller")),
		needless("disable-cloud-controller", boolean, "Skiff has none; for that of a cloud, use `--cloud-provider external`"),
		same("disable-agent", boolean|vital),
		lost("disable-apiserver disable-etcd", boolean, "every server has the API and the store; one with `--witness` only has the store, and no node"),
		converted("default-local-storage-path", 0, "use [`--volume-dir` and a StorageClass](../guides/storage.md#other-disks)", (*Plan).storageDir),
		needless("embedded-registry", boolean, "[nodes share images](../guides/images.md#nodes-share-images) by default"),
		needless("helm-job-image", 0, "Helm runs on the server, not in Jobs"),
		needless("helm-controller-arg", list, "Helm runs on the server, not in Jobs"),
		needless("system-default-registry pause-image", agent, "Skiff pulls no images for itself"),
	}
}

func nodeKeys() table {
	return table{
		converted("node-name", agent|vital, "", (*Plan).nodeName),
		converted("with-node-id", agent|boolean|vital, "give each box its own `--node-name`", (*Plan).nodeName),
		same("node-label node-taint", agent|commas),
		converted("node-ip", agent|commas|vital, "", (*Plan).nodeIP),
		converted("node-external-ip", agent|commas, "a node only reports its own addresses; name others in `--tls-san` for the API, and in `--load-balancer-pool` for Services", (*Plan).otherNames),
		converted("node-internal-dns node-external-dns", agent|commas, "a node only reports its own addresses; name others in `--tls-san` for the API", (*Plan).otherNames),
		same("resolv-conf", agent|file),
		same("image-credential-provider-bin-dir image-credential-provider-config", agent|file),
		needless("protect-kernel-defaults", agent|boolean, "Skiff only sets what the node needs"),
		blocks("rootless", agent|boolean, "Skiff needs root", "use `skiff migrate k3s --from-kubeconfig`"),
		blocks("selinux", agent|boolean, "Skiff does not confine containers with SELinux", "to do without that, "+withoutIt),
		needless("disable-selinux", agent|boolean, "Skiff does not confine containers with SELinux"),
	}
}

func runtimeKeys() table {
	const ownContainerd = "let k3s use its own containerd first: drain the node, " + withoutIt
	return table{
		blocks("docker", agent|boolean, "Skiff does not run pods in Docker; `docker save` and `skiff images import` bring its images", ownContainerd),
		{"container-runtime-endpoint", agent, "", Blocks, func(p *Plan, _ Setting) {
			p.say(Blocks, "a move only takes over from k3s's own containerd, and Skiff can change to another runtime afterwards; "+ownContainerd)
		}},
		blocks("image-service-endpoint", agent, "images come from the runtime of `--container-runtime-endpoint`", ownContainerd),
		blocks("default-runtime", agent, "the default is always runc; pods choose [another runtime](../guides/devices.md#other-container-runtimes) with `runtimeClassName`",
			"set that in the pods that need it, "+withoutIt).unless("runc", "crun"),
		lost("snapshotter", agent, "Skiff uses overlayfs where it works, and otherwise copies the files").unless("overlayfs", "native", "fuse-overlayfs"),
		converted("private-registry", agent, "the file is always [/etc/skiff/registries.yaml](../guides/images.md#registriesyaml)", (*Plan).registriesPath),
		lost("disable-default-registry-endpoint", agent|boolean, "when its mirrors fail, Skiff asks the registry itself, unless a [hosts.toml](../guides/images.md#mirrors) names a mirror as the `server`"),
		lost("airgap-extra-registry", agent|list, "imported images keep their names; `skiff images import` can add others"),
		needless("nonroot-devices", agent|boolean, "devices always belong to the container's user"),
	}
}

// longName returns the name of the flag for which k3s accepts another one.
func longName(name string) string {
	long, ok := map[string]string{
		"c": "config", "d": "data-dir", "i": "node-ip", "l": "log", "o": "write-kubeconfig", "s": "server", "t": "token",
		"kube-controller-arg": "kube-controller-manager-arg", "kube-cloud-controller-arg": "kube-cloud-controller-manager-arg",
	}[name]
	if !ok {
		return name
	}
	return long
}

// flagVariable is an environment variable that sets a flag. Unlike Skiff's, most flags have none.
type flagVariable struct{ name, key string }

func variables() []flagVariable {
	return []flagVariable{
		{"K3S_CONFIG_FILE", "config"}, {"K3S_DATA_DIR", "data-dir"}, {"K3S_DEBUG", "debug"}, {"K3S_URL", "server"},
		{"K3S_TOKEN", "token"}, {"K3S_TOKEN_FILE", "token-file"}, {"K3S_CLUSTER_SECRET", "cluster-secret"},
		{"K3S_AGENT_TOKEN", "agent-token"}, {"K3S_AGENT_TOKEN_FILE", "agent-token-file"},
		{"K3S_CLUSTER_INIT", "cluster-init"}, {"K3S_CLUSTER_RESET", "cluster-reset"},
		{"K3S_KUBECONFIG_OUTPUT", "write-kubeconfig"}, {"K3S_KUBECONFIG_MODE", "write-kubeconfig-mode"}, {"K3S_KUBECONFIG_GROUP", "write-kubeconfig-group"},
		{"K3S_DATASTORE_ENDPOINT", "datastore-endpoint"}, {"K3S_DATASTORE_CAFILE", "datastore-cafile"},
		{"K3S_DATASTORE_CERTFILE", "datastore-certfile"}, {"K3S_DATASTORE_KEYFILE", "datastore-keyfile"},
		{"K3S_NODE_NAME", "node-name"}, {"K3S_RESOLV_CONF", "resolv-conf"}, {"K3S_SELINUX", "selinux"},
		{"K3S_LB_SERVER_PORT", "lb-server-port"}, {"K3S_SYSTEM_DEFAULT_REGISTRY", "system-default-registry"},
		{"K3S_VPN_AUTH", "vpn-auth"}, {"K3S_VPN_AUTH_FILE", "vpn-auth-file"},
		{"AWS_ACCESS_KEY_ID", "etcd-s3-access-key"}, {"AWS_SECRET_ACCESS_KEY", "etcd-s3-secret-key"}, {"AWS_SESSION_TOKEN", "etcd-s3-session-token"},
	}
}

// parts returns the packaged components, which are the values of disable.
func parts() table {
	return table{
		converted("coredns", vital, "use `--disable dns`", sets("disable", "dns")),
		converted("traefik", vital, "use `--disable ingress`, to leave the ports 80 and 443 to another ingress controller", sets("disable", "ingress")),
		converted("servicelb local-storage", vital, "", func(p *Plan, s Setting) { p.set("disable", s.Key) }),
		needless("metrics-server", 0, "Skiff serves the metrics API itself, unless you install another server for it"),
		needless("runtimes ccm rolebindings gateway-api-crd", 0, "Skiff has no such manifest"),
	}
}
