package k3s

import (
	"slices"
	"strings"
)

// componentKeys returns the flags whose values are flags of Kubernetes' components.
func componentKeys() table {
	const upstream = "Skiff has [the most important flags](../reference/cli.md#skiff-server) itself, under the same names, such as "
	return table{
		converted("kube-apiserver-arg", list, upstream+"`--oidc-issuer-url`", (*Plan).component),
		converted("kube-controller-manager-arg kube-controller-arg", list, upstream+"`--node-monitor-grace-period`", (*Plan).component),
		converted("kube-scheduler-arg", list, "the scheduler has no settings; you can run another one beside it", (*Plan).component),
		needless("kube-cloud-controller-manager-arg kube-cloud-controller-arg", list, "Skiff has no cloud controller"),
		converted(kubeletArg, agent|list, "use [the kubelet's flag itself](../reference/kubelet.md), such as `--max-pods 200`", (*Plan).component),
		converted("kube-proxy-arg", agent|list, "the service proxy has no settings", (*Plan).component),
	}
}

// flagsOf returns the flags of a component, nil if the key is not that of one. Flags without a row have no counterpart.
func flagsOf(component string) table {
	common := table{
		needless("v vmodule logging-format", 0, "`--log-level` and `--log-format` are for the whole process"),
		lost("feature-gates", 0, "Skiff's feature gates are fixed"),
	}
	ownPort := table{
		needless("bind-address address secure-port metrics-bind-address healthz-bind-address", 0, "[metrics](../operations/metrics.md) need no setting"),
		needless("profiling tls-min-version tls-cipher-suites", 0, "this is set for the whole process"),
		needless("leader-elect leader-elect-lease-duration leader-elect-renew-deadline leader-elect-retry-period kube-api-qps kube-api-burst", 0, "this part runs in Skiff's own process"),
	}
	switch longName(component) {
	case "kube-apiserver-arg":
		return slices.Concat(common, apiServerFlags(), accessFlags())
	case kubeletArg:
		return slices.Concat(common, kubeletFlags())
	case "kube-controller-manager-arg":
		return slices.Concat(common, ownPort, table{
			same("node-monitor-grace-period", 0),
			lost("node-cidr-mask-size node-cidr-mask-size-ipv4 node-cidr-mask-size-ipv6", 0, "new nodes get a /24 of IPv4, and a /64 of IPv6").unless("24", "64"),
			needless("node-monitor-period allocate-node-cidrs use-service-account-credentials", 0, "Skiff does this without a setting"),
		})
	case "kube-scheduler-arg":
		return slices.Concat(common, ownPort)
	case "kube-proxy-arg":
		return slices.Concat(common, ownPort, table{
			needless("proxy-mode ipvs-strict-arp", 0, "the service proxy uses nftables"),
			blocks("nodeport-addresses", 0, "node ports would be open on all addresses of the box", "close them with a firewall, and remove this flag").unless("0.0.0.0/0", "all"),
		})
	}
	return nil
}

func apiServerFlags() table {
	return table{
		same("advertise-address tls-min-version", vital),
		same("tls-cipher-suites", commas|vital),
		same("runtime-config", commas),
		same("tracing-config-file", file),
		same("max-requests-inflight max-mutating-requests-inflight goaway-chance profiling event-ttl", 0),
		same("default-not-ready-toleration-seconds default-unreachable-toleration-seconds", 0),
		needless("bind-address secure-port", 0, "a server has only one port"),
		needless("enable-aggregator-routing kubelet-preferred-address-types enable-bootstrap-token-auth allow-privileged", 0, "Skiff does this without a setting"),
		lost("service-node-port-range", 0, "node ports are always from 30000 to 32767").unless("30000-32767"),
		lost("encryption-provider-config encryption-provider-config-automatic-reload", 0,
			"Skiff encrypts Secrets with its own key; see `--encryption-resources` and `--encryption-key-protection`"),
		converted("audit-log-path", vital, "", (*Plan).auditLog),
		same("audit-policy-file audit-webhook-config-file", file|vital),
		same("audit-log-format audit-log-maxsize audit-log-maxbackup audit-log-maxage audit-log-compress", 0),
		same("audit-webhook-batch-buffer-size audit-webhook-batch-max-size audit-webhook-batch-max-wait audit-webhook-initial-backoff", 0),
	}
}

// accessFlags returns the API server's flags that decide who may do what.
func accessFlags() table {
	return table{
		converted("anonymous-auth", vital, "", (*Plan).anonymous),
		same("authentication-config authentication-token-webhook-config-file authorization-config admission-control-config-file oidc-ca-file", file|vital),
		same("authentication-token-webhook-version authentication-token-webhook-cache-ttl", vital),
		same("oidc-issuer-url oidc-client-id oidc-username-claim oidc-username-prefix oidc-groups-claim oidc-groups-prefix", vital),
		same("oidc-required-claim service-account-issuer", list|vital),
		same("oidc-signing-algs enable-admission-plugins", commas|vital),
		same("disable-admission-plugins", commas),
		same("service-account-jwks-uri service-account-max-token-expiration", vital),
		lost("api-audiences", 0, "the API's audiences are those of `--service-account-issuer`; tokens for other audiences alone are refused"),
		needless("service-account-lookup", 0, "tokens always end with their accounts"),
		blocks("authorization-mode", 0, "Skiff uses Node and RBAC, and the webhooks of `--authorization-config`", "give k3s such a file instead").unless("Node,RBAC", "RBAC,Node"),
		blocks("authorization-webhook-config-file authorization-policy-file", 0, "Skiff only asks the webhooks of `--authorization-config`", "give k3s such a file instead"),
		blocks("token-auth-file basic-auth-file", 0, "Skiff has no static tokens", "give these users service accounts or certificates, and remove this flag"),
		blocks("client-ca-file tls-cert-file tls-private-key-file tls-sni-cert-key service-account-key-file service-account-signing-key-file", 0,
			"Skiff only uses its cluster's own CAs and keys, so clients that rely on others would be locked out", withoutIt),
	}
}

func kubeletFlags() table {
	return table{
		converted("config config-dir", 0, "Skiff has [a flag for each field](../reference/kubelet.md) of a KubeletConfiguration", func(p *Plan, _ Setting) {
			p.say(Kept, "its fields have their own lines")
		}),
		same("max-pods pod-max-pids seccomp-default cpu-cfs-quota container-log-max-size container-log-max-files", 0),
		same("allowed-unsafe-sysctls kube-reserved system-reserved reserved-cpus enforce-node-allocatable", commas),
		same("kube-reserved-cgroup system-reserved-cgroup reserved-memory", 0),
		same("cpu-manager-policy memory-manager-policy topology-manager-policy topology-manager-scope", 0),
		same("cpu-manager-policy-options topology-manager-policy-options", commas),
		same("eviction-hard eviction-soft eviction-soft-grace-period eviction-minimum-reclaim shutdown-grace-period-by-pod-priority", commas),
		same("eviction-max-pod-grace-period eviction-pressure-transition-period image-gc-high-threshold image-gc-low-threshold image-maximum-gc-age", 0),
		same("shutdown-grace-period shutdown-grace-period-critical-pods memory-swap-behavior", 0),
		same("image-pull-credentials-verification-policy", vital),
		same("preloaded-images-verification-allowlist", commas|vital),
		same("resolv-conf image-credential-provider-config image-credential-provider-bin-dir", file),
		same("cloud-provider", 0),
		converted("tls-min-version tls-cipher-suites", commas, "", (*Plan).kubeletTLS),
		converted("node-ip", commas|vital, "", (*Plan).nodeIP),
		converted("hostname-override", vital, "use `--node-name`", (*Plan).nodeName),
		converted("address", vital, "use `--node-api-address`, on agents", (*Plan).nodeAPIAddress),
		renamed("minimum-image-ttl-duration", "image-minimum-gc-age", 0),
		renamed("reserved-system-cpus", "reserved-cpus", commas), // after the field, as people guess it
		renamed("node-labels", "node-label", commas),
		renamed("register-with-taints", "node-taint", commas),
		{"pod-manifest-path", 0, "static pods are in static-pods in `--data-dir`", Kept, nil},
		lost("root-dir", 0, "CSI drivers and device plugins find the kubelet's files in /var/lib/kubelet").unless(kubeletDir),
		lost("cluster-dns cluster-domain", 0, "the servers set this for all nodes"),
		lost("read-only-port", 0, "the node has no port without authentication").unless("0"),
		needless("anonymous-auth authentication-token-webhook authorization-mode client-ca-file rotate-certificates rotate-server-certificates", 0,
			"the servers authenticate the node's clients, and its certificates renew themselves"),
		needless("fail-swap-on", 0, "a box may always have swap space"),
		needless("cgroup-driver kubelet-cgroups runtime-cgroups make-iptables-util-chains protect-kernel-defaults node-status-update-frequency "+
			"sync-frequency event-qps event-burst kube-api-qps kube-api-burst registry-qps registry-burst streaming-connection-idle-timeout runtime-request-timeout", 0,
			"Skiff chooses this itself"),
	}
}

// unknownFlag returns the row for a flag of a component that has none. A protection that Skiff does not understand
// stops the move.
func unknownFlag(name string) key {
	var t trait
	if slices.ContainsFunc([]string{"token", "secret", "password", "key"}, func(word string) bool { return strings.Contains(name, word) }) {
		t = secret
	}
	if slices.ContainsFunc([]string{"authent", "authoriz", "oidc", "admission"}, func(start string) bool { return strings.HasPrefix(name, start) }) {
		return blocks(name, t, "Skiff has no such setting, and it may decide who has access", withoutIt)
	}
	return lost(name, t, "Skiff has no such setting")
}
