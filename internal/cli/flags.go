package cli

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/install"
	"skiff/internal/protocol/volumedata"
	"skiff/proxy/overlay"
	"skiff/server/auth/audit"
	"skiff/server/config"
)

// Names of the flags that code refers to more than once.
const (
	flagConfig          = "config"
	flagDataDir         = "data-dir"
	flagKubeconfig      = "kubeconfig"
	flagWriteKubeconfig = "write-kubeconfig"
	flagBackupTo        = "backup-to"
)

const (
	defaultConfigFile = install.ConfigFile
	defaultDataDir    = "/var/lib/skiff"
	defaultKubeconfig = "/etc/skiff/kubeconfig.yaml"
)

const envPrefix = "SKIFF_"

// env returns the variable that sets a flag: SKIFF_DATA_DIR for data-dir.
func env(flag string) []string {
	return []string{envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))}
}

// envFlag returns the flag that a variable sets.
func envFlag(variable string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, envPrefix), "_", "-"))
}

func stringFlag(name, value, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Value: value, Usage: usage, EnvVars: env(name)}
}

// hidden returns the flag without a place in the help.
func hidden(f cli.Flag) cli.Flag {
	switch f := f.(type) {
	case *cli.StringFlag:
		f.Hidden = true
	case *cli.BoolFlag:
		f.Hidden = true
	case *cli.StringSliceFlag:
		f.Hidden = true
	}
	return f
}

func listFlag(name, usage string, value ...string) cli.Flag {
	f := &cli.StringSliceFlag{Name: name, Usage: usage, EnvVars: env(name)}
	if len(value) > 0 {
		f.Value = cli.NewStringSlice(value...)
	}
	return f
}

func configFlag() cli.Flag {
	return stringFlag(flagConfig, defaultConfigFile, "configuration file in YAML, with flag names as keys")
}

func dataDirFlag() cli.Flag {
	return stringFlag(flagDataDir, defaultDataDir, "directory for all persistent data")
}

// kubeconfigFlags returns the flag for the administrator's credentials, and a hidden one for the
// path to which the server writes them.
func kubeconfigFlags(usage string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagKubeconfig, Usage: usage},
		&cli.StringFlag{Name: flagWriteKubeconfig, Value: defaultKubeconfig, EnvVars: env(flagWriteKubeconfig), Hidden: true},
	}
}

func serviceCIDRFlag() cli.Flag {
	return listFlag("service-cidr", "address range for services, one per IP family", "10.43.0.0/16")
}

func clusterDNSFlag() cli.Flag {
	return listFlag("cluster-dns", "service address of the cluster's DNS (default: the tenth address of service-cidr)")
}

// commonFlags returns the flags that the server and the agent share.
func commonFlags() []cli.Flag {
	return []cli.Flag{
		configFlag(),
		dataDirFlag(),
		stringFlag("token", "", "join token, skiff.HASH.ID.SECRET; a new cluster also accepts the secret alone (default: generated at the first start)"),
		stringFlag("token-file", "", "file with the join token"),
		stringFlag("tls-min-version", "VersionTLS12", "minimum TLS version for clients: VersionTLS12 or VersionTLS13"),
		listFlag("tls-cipher-suites", "cipher suite to allow for TLS 1.2, by its Go name (default: ECDHE suites without CBC)"),
		stringFlag("tracing-config-file", "", "file with a TracingConfiguration, to send OpenTelemetry traces of requests and of the start of pods (default: no traces)"),
		stringFlag("log-level", "info", "minimum level of log messages: debug, info, warn or error"),
		stringFlag("log-format", "text", "log format: text or json"),
	}
}

// nodeFlags returns the flags of commands that run a node.
func nodeFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		stringFlag("node-name", "", "name of this box's node, fixed at the first start (default: the host name)"),
		listFlag("node-ip", "address of this box, one per IP family (default: the address of the interface with the default route)"),
		stringFlag("node-interface", "", "network interface whose addresses the node uses, such as that of a VPN; it may appear after the start (default: the one with the default route)"),
		stringFlag("container-runtime-endpoint", "", "CRI socket to use instead of the embedded containerd"),
		stringFlag("containerd-socket", "", "socket to create for other programs that use containerd or CRI, such as nerdctl and crictl; whoever opens it controls this box (default: none)"),
		stringFlag("nri-socket", "", "socket to create for NRI plugins, which expect /var/run/nri/nri.sock; whoever opens it controls all containers (default: none)"),
		stringFlag("cni-conf-dir", "/etc/cni/net.d", "directory in which other programs put their CNI configuration; see --disable pod-network"),
		listFlag("cni-bin-dir", "directory with CNI plugins", "/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"),
		stringFlag("mtu", "", "MTU of the pod network, in bytes (default: what fits the node's interface)"),
		listFlag("non-masquerade-cidr", "address range outside of the cluster that sees the addresses of this node's pods, and needs a route back to them"),
		listFlag("node-label", "label to register the node with, KEY=VALUE"),
		listFlag("node-taint", "taint to register the node with, KEY=VALUE:EFFECT"),
		stringFlag("cloud-provider", "", "external, if a cloud controller manager initializes this node and sets its addresses (default: none)"),
		listFlag("volume-dir", "directory for volumes on another disk, which storage classes can select"),
		stringFlag("volume-trash", "7d", "how long the volumes of deleted PVCs stay in this node's trash, such as 30d or 12h; 0 erases them at once"),
		stringFlag("volume-trash-min-free", "", "erase the oldest volumes in the trash early while their disk has less free space than this, such as 10% or 2Gi (default: never)"),
	}, kubeletFlags())
}

// controlPlaneFlags returns the flags of the control plane.
func controlPlaneFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag("bind-address", "0.0.0.0", "address that the HTTPS port listens on"),
		// This is a string, so that parser reports an invalid port together with all other errors.
		&cli.StringFlag{Name: "https-port", Value: "6443", DefaultText: "6443", Usage: "port for the API, joining nodes and other servers", EnvVars: env("https-port")},
		stringFlag("advertise-address", "", "address at which others reach this server (default: the node's address)"),
		stringFlag("api-address", "", "floating address for the API: an unused address in the servers' network, which moves to a server that works (default: none)"),
		listFlag("tls-san", "additional host name or address for the server's certificate"),
		listFlag("cluster-cidr", "address range for pods, one per IP family", "10.42.0.0/16"),
		serviceCIDRFlag(),
		listFlag("external-ip-cidr", "address range that services may use in externalIPs (default: none)"),
		listFlag("load-balancer-pool", "addresses for services of type LoadBalancer: [NAME=]CIDR or [NAME=]FIRST-LAST (default: the nodes' own addresses)"),
		clusterDNSFlag(),
		stringFlag("overlay", string(overlay.VXLAN), "network between the pods of different nodes: "+overlay.ModeNames()),
		stringFlag("cluster-domain", "cluster.local", "domain of the cluster's DNS names"),
		listFlag("runtime-config", "beta API to turn on, such as coordination.k8s.io/v1beta1=true or api/beta=true"),
		stringFlag("max-requests-inflight", "400", "maximum number of concurrent requests, together with max-mutating-requests-inflight"),
		stringFlag("max-mutating-requests-inflight", "200", "see max-requests-inflight; priority levels share the sum of both"),
		stringFlag("namespace-memory", "", "memory that the objects of one namespace may use on a server, such as 512Mi (default: a twelfth of the box's memory, at least 16Mi)"),
		stringFlag("goaway-chance", "0", "fraction of requests after which the client reconnects, so that clients spread over several servers, at most 0.02"),
		&cli.BoolFlag{Name: "profiling", Usage: "serve profiles of the process at /debug/pprof to administrators", EnvVars: env("profiling")},
		stringFlag("event-ttl", "1h", "how long events are kept"),
		listFlag("notify", "URL that gets a message when a problem begins and ends: ntfy://, gotify://, smtp://, slack://, telegram://, alertmanager://, or a webhook"),
		listFlag("notify-heartbeat", "URL of a dead man's switch, which gets a request every minute while the cluster has a leader"),
		stringFlag("node-monitor-grace-period", "40s", "how long a node may be unresponsive before it is marked unhealthy, 2s to 1h"),
		stringFlag("default-not-ready-toleration-seconds", "300", "how long pods stay on a node that is not ready, unless they set a toleration"),
		stringFlag("default-unreachable-toleration-seconds", "300", "how long pods stay on a node that is unreachable, unless they set a toleration"),
		&cli.BoolFlag{Name: "disable-agent", Usage: "run only the control plane, without a node", EnvVars: env("disable-agent")},
		listFlag("ingress-trusted-proxies", "address range of proxies in front of the ingress proxy, which may pass the client's address in X-Forwarded-For or the PROXY protocol"),
		stringFlag("acme-email", "", "get certificates for Ingresses with ACME for an account with this address, and accept the CA's terms of service"),
		stringFlag("acme-server", "", "URL of the ACME directory (default: that of Let's Encrypt)"),
		stringFlag("acme-ca-file", "", "file with more CAs to verify acme-server and acme-dns-webhook"),
		stringFlag("acme-dns-webhook", "", "URL of a service that publishes DNS records for ACME, for wildcards and for sites that the internet cannot reach"),
		listFlag("enable", "optional API to install: "+strings.Join(config.OptionalAPIs, ", ")),
		listFlag("disable", "component to disable: "+strings.Join(config.Parts, ", ")),
		stringFlag(flagWriteKubeconfig, defaultKubeconfig, "file to write the administrator's credentials to, with mode 0600"),
	}
}

// backupFlags returns the flags for where backups are stored.
func backupFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag(flagBackupTo, "", "where to store backups, with the data of volumes: a directory, s3://BUCKET/PREFIX or node://NAME[/DIRECTORY] (default: backups in data-dir, without volumes)"),
		stringFlag("backup-s3-endpoint", "", "URL of the S3 server, https://HOST:PORT (default: AWS)"),
		stringFlag("backup-s3-region", "", "region of the bucket (default: AWS_REGION, or us-east-1)"),
		stringFlag("backup-s3-access-key", "", "access key for the bucket (default: AWS_ACCESS_KEY_ID)"),
		stringFlag("backup-s3-secret-key", "", "secret key for the bucket (default: AWS_SECRET_ACCESS_KEY)"),
	}
}

// regularBackupFlags returns the flags for a server's regular backups.
func regularBackupFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag("backup-interval", "12h", "time between backups, 0 for none"),
		stringFlag("backup-keep", "5", "how many backups of this server to keep"),
		stringFlag("volume-backup-interval", "1h", "time between backups of a volume, 0 for none"),
		stringFlag("volume-backup-keep", volumedata.DefaultRetention, "which backups of a volume to keep"),
		stringFlag("volume-backup-bandwidth", "20Mi", "bytes per second that a regular backup of a volume reads and sends, 0 for no limit"),
		passphraseFlag("file with the passphrase for backups (default: one derived from the cluster's keys)"),
	}
}

// auditFlags returns the flags of the audit log, which have the same names as upstream's.
func auditFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag("audit-log-path", "", "file for the audit log, - for standard output, none to disable it (default: audit/audit.log in data-dir)"),
		stringFlag("audit-policy-file", "", "file with an audit.k8s.io/v1 Policy (default: log changes and refused requests)"),
		stringFlag("audit-log-format", "json", "format of the audit log: "+strings.Join(audit.Formats, " or ")),
		stringFlag("audit-log-maxsize", "100", "size in megabytes at which the audit log is rotated, 0 for no limit"),
		stringFlag("audit-log-maxbackup", "10", "how many rotated files of the audit log to keep, 0 for all"),
		stringFlag("audit-log-maxage", "30", "how many days to keep rotated files of the audit log, 0 for no limit"),
		&cli.BoolFlag{Name: "audit-log-compress", Value: true, Usage: "compress rotated files of the audit log", EnvVars: env("audit-log-compress")},
		stringFlag("audit-webhook-config-file", "", "kubeconfig of a server that also receives the audit events"),
		stringFlag("audit-webhook-batch-buffer-size", "10000", "how many events can be queued for that server"),
		stringFlag("audit-webhook-batch-max-size", "400", "how many events to send in one request"),
		stringFlag("audit-webhook-batch-max-wait", "30s", "how long an event may wait for a batch to fill"),
		stringFlag("audit-webhook-initial-backoff", "10s", "delay before retrying the first failed request"),
	}
}

// encryptionFlags returns the flags for encryption in the store.
func encryptionFlags() []cli.Flag {
	return []cli.Flag{
		listFlag("encryption-resources", "resource to encrypt in the store in addition to secrets: RESOURCE, RESOURCE.GROUP, *.GROUP, or *.* for all"),
		stringFlag("encryption-key-protection", "", "what protects this server's copy of the key: none, passphrase, tpm, or the socket of a KMS plugin, unix:///PATH (default: unchanged; none for a new cluster)"),
		stringFlag("encryption-passphrase-file", "", "file with the passphrase for that key; further lines may hold earlier passphrases or the recovery key"),
	}
}

func passphraseFlag(usage string) cli.Flag { return stringFlag("backup-passphrase-file", "", usage) }

func serverFlag(usage string) cli.Flag { return stringFlag("server", "", usage) }

// agentOwnFlags returns the flags that only the agent has.
func agentOwnFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag("node-api-address", "", "address that the node's API listens on; 127.0.0.1 works, too (default: all addresses)"),
	}
}

func serverFlags() []cli.Flag {
	first := []cli.Flag{
		serverFlag("server of the cluster to join, https://HOST:6443 (default: start a new cluster)"),
		&cli.BoolFlag{Name: "witness", Usage: "only store state and vote, so that one of two other servers may fail", EnvVars: env("witness")},
		&cli.BoolFlag{Name: "recover", Usage: "continue as the only server, after all others are permanently lost", EnvVars: env("recover")},
		listFlag("instead-of", "with --recover: the other half of the cluster that gives way to this server, as named in the error message"),
		listFlag("datastore-endpoint", "member of the etcd cluster that keeps the state, https://HOST:2379 (default: the embedded store)"),
		stringFlag("datastore-cafile", "", "file with the CA that verifies etcd (default: the system's CAs)"),
		stringFlag("datastore-certfile", "", "file with the client certificate for etcd"),
		stringFlag("datastore-keyfile", "", "file with the key of that certificate"),
	}
	return slices.Concat(first, commonFlags(), nodeFlags(), controlPlaneFlags(), authenticationFlags(), admissionFlags(), encryptionFlags(), backupFlags(), regularBackupFlags(), auditFlags())
}

func agentFlags() []cli.Flag {
	first := []cli.Flag{serverFlag("server of the cluster to join, https://HOST:6443")}
	return slices.Concat(first, agentOwnFlags(), commonFlags(), nodeFlags())
}
