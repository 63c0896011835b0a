package cli

// restoring is what happens to a key of a configuration file that is restored on another box.
type restoring int

const (
	// keep is for settings of the cluster, and for how its owner wants the server to work.
	keep restoring = iota
	// ownAddress is for addresses of the box. Those that this box does not have are left out.
	ownAddress
	// joinOnce is for what only mattered until the other box had its cluster. It is left out.
	joinOnce
	// otherStore is for the etcd of the other box. It is left out, because that may still have the old cluster.
	otherStore
	// dataDirectory is replaced by the directory that the backup is restored to.
	dataDirectory
	// boxFile is for files, directories and sockets that a backup does not contain. The user learns which
	// ones are missing.
	boxFile
)

// restoredKeys has every key of the configuration file.
var restoredKeys = map[string]restoring{
	"node-ip": ownAddress, "bind-address": ownAddress, "advertise-address": ownAddress, "node-api-address": ownAddress,

	// The token stays if there is no server: then it is what agents join with.
	"server": joinOnce, "witness": joinOnce, "recover": joinOnce, "instead-of": joinOnce, "token": keep, "token-file": boxFile,

	"datastore-endpoint": otherStore, "datastore-cafile": otherStore, "datastore-certfile": otherStore, "datastore-keyfile": otherStore,

	"data-dir": dataDirectory,

	"container-runtime-endpoint": boxFile, "encryption-key-protection": boxFile, "encryption-passphrase-file": boxFile,
	"authentication-config": boxFile, "oidc-ca-file": boxFile, "acme-ca-file": boxFile, "authentication-token-webhook-config-file": boxFile, "authorization-config": boxFile,
	"admission-control-config-file": boxFile, "audit-policy-file": boxFile, "audit-webhook-config-file": boxFile,
	"image-credential-provider-config": boxFile, "image-credential-provider-bin-dir": boxFile,
	flagResolvConf: boxFile, "tracing-config-file": boxFile,
	"volume-dir": boxFile, "backup-to": boxFile, "backup-passphrase-file": boxFile,

	// The box takes over the name of the other one, and the names and addresses at which clients know it.
	"node-name": keep, "node-interface": keep, "tls-san": keep, "https-port": keep,
	// These are checked at the start, or fit any box.
	"cni-conf-dir": keep, "cni-bin-dir": keep, "nri-socket": keep,
	"mtu": keep, "non-masquerade-cidr": keep, "volume-trash": keep, "volume-trash-min-free": keep, "node-label": keep, "node-taint": keep, "cloud-provider": keep, "containerd-socket": keep, "write-kubeconfig": keep, "audit-log-path": keep, "disable-agent": keep, "disable": keep,

	"enable": keep, "ingress-trusted-proxies": keep, "acme-email": keep, "acme-server": keep, "acme-dns-webhook": keep,
	"cluster-cidr": keep, "service-cidr": keep, "external-ip-cidr": keep, "load-balancer-pool": keep, "api-address": keep, "cluster-dns": keep, "cluster-domain": keep, "overlay": keep,
	"node-monitor-grace-period": keep, "default-not-ready-toleration-seconds": keep, "default-unreachable-toleration-seconds": keep,
	"tls-min-version": keep, "tls-cipher-suites": keep, "log-level": keep, "log-format": keep, "profiling": keep, "event-ttl": keep, "notify": keep, "notify-heartbeat": keep,
	"max-requests-inflight": keep, "max-mutating-requests-inflight": keep, "namespace-memory": keep, "goaway-chance": keep, "runtime-config": keep,
	"max-pods": keep, "kube-reserved": keep, "system-reserved": keep, "allowed-unsafe-sysctls": keep, "cpu-cfs-quota": keep, "container-log-max-size": keep, "container-log-max-files": keep,
	"enforce-node-allocatable": keep, "kube-reserved-cgroup": keep, "system-reserved-cgroup": keep, "reserved-cpus": keep, "reserved-memory": keep,
	"cpu-manager-policy": keep, "cpu-manager-policy-options": keep, "memory-manager-policy": keep,
	"topology-manager-policy": keep, "topology-manager-scope": keep, "topology-manager-policy-options": keep,
	"eviction-hard": keep, "eviction-soft": keep, "eviction-soft-grace-period": keep, "eviction-minimum-reclaim": keep, "eviction-max-pod-grace-period": keep,
	"eviction-pressure-transition-period": keep, "image-gc-high-threshold": keep, "image-gc-low-threshold": keep, "image-minimum-gc-age": keep,
	"image-maximum-gc-age": keep, "memory-swap-behavior": keep,
	"image-pull-fallback": keep, flagShutdownGrace: keep, flagShutdownCritical: keep, flagShutdownByPriority: keep,
	"seccomp-default": keep, "pod-max-pids": keep, "image-pull-credentials-verification-policy": keep, "preloaded-images-verification-allowlist": keep,
	"anonymous-auth": keep, "oidc-issuer-url": keep, "oidc-client-id": keep, "oidc-username-claim": keep, "oidc-username-prefix": keep,
	"oidc-groups-claim": keep, "oidc-groups-prefix": keep, "oidc-required-claim": keep, "oidc-signing-algs": keep,
	"authentication-token-webhook-version": keep, "authentication-token-webhook-cache-ttl": keep,
	"service-account-issuer": keep, "service-account-jwks-uri": keep, "service-account-max-token-expiration": keep,
	"enable-admission-plugins": keep, "disable-admission-plugins": keep, "pod-security": keep, "encryption-resources": keep,
	"backup-s3-endpoint": keep, "backup-s3-region": keep, "backup-s3-access-key": keep, "backup-s3-secret-key": keep,
	"backup-interval": keep, "backup-keep": keep, "volume-backup-interval": keep, "volume-backup-keep": keep, "volume-backup-bandwidth": keep,
	"audit-log-format": keep, "audit-log-maxsize": keep, "audit-log-maxbackup": keep, "audit-log-maxage": keep, "audit-log-compress": keep,
	"audit-webhook-batch-buffer-size": keep, "audit-webhook-batch-max-size": keep, "audit-webhook-batch-max-wait": keep, "audit-webhook-initial-backoff": keep,
}
