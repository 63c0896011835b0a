package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/files/datadir"
	"skiff/internal/upgrade"
	"skiff/proxy/overlay"
	"skiff/runtime/instance"
	"skiff/server"
	"skiff/server/auth/authz"
	"skiff/server/config"
	"skiff/server/controllers/ingress"
	"skiff/server/controllers/ingress/certificates"
	"skiff/server/encryption"
	"skiff/server/notify"
)

func serverCommand() *cli.Command {
	return &cli.Command{
		Name:      "server",
		Usage:     "run a cluster on this box, or join one as another server",
		UsageText: "skiff server [flags]\nskiff server --server https://HOST:6443 --token TOKEN [flags]",
		Description: `Without --server, this box starts a new cluster. With --server, it joins the cluster of
HOST as another server, for high availability: three servers survive the loss of any one. The token comes from

    skiff token create --role server

on a server, and is only needed until the box has joined.

With --witness, the box stores the cluster's state and votes, but runs neither the API nor a node:
a cluster of two servers and a witness survives the loss of any one.`,
		Flags:  serverFlags(),
		Action: withLastGoodConfig(datadir.Server, runServer),
	}
}

func runServer(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if stopped, err := resumeMigration(c); stopped || err != nil {
		return err
	}
	if err := resumeReplacement(c, datadir.Server); err != nil {
		return err
	}
	cfg, err := serverConfig(c)
	if err != nil {
		return publishRefusal(cfg.DataDir, datadir.Server, err)
	}
	cfg.Vitals = newVitals(c, datadir.Server, boxOfServer(c, new(cfg)))
	return runProcess(c, datadir.Server, cfg.DataDir, cfg.Vitals, cfg.Node.Kubelet.Shutdown, func(ctx context.Context, show *reporter, member *upgrade.Member) error {
		cfg.Upgrader = member
		return server.New(cfg, show.observer()).Run(ctx)
	})
}

// stopPatience limits the time for stopping, which usually takes well under a second. Init systems
// kill a process that takes too long. That is as safe as a power cut, which every component
// survives.
const stopPatience = 9 * time.Second

// noteTime is the part of stopPatience reserved for noteStuck.
const noteTime = time.Second / 2

// stopInTime returns the result of run, or an error if run takes longer than patience after ctx has
// ended. dir is the data directory.
func stopInTime(ctx context.Context, patience time.Duration, dir string, run func(context.Context) error) error {
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(patience - noteTime):
		return fmt.Errorf("some components did not stop within %s; exiting anyway, the next start cleans up%s", patience, noteStuck(dir))
	}
}

// noteStuck writes the stacks of all goroutines to a file, and returns a sentence that names
// it. It does not wait for a hanging disk, which may be the cause.
func noteStuck(dir string) string {
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	path := filepath.Join(dir, "stuck.txt")
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(path, stacks, 0o600) }()
	select {
	case err := <-written:
		if err == nil {
			return ". Please attach " + path + " to a bug report"
		}
	case <-time.After(noteTime):
	}
	return ""
}

// serverConfig reads and validates the server's flags and the configuration file.
func serverConfig(c *cli.Context) (server.Config, error) {
	fileErr := loadConfig(c)
	p := parser{Context: c}
	cfg := server.Config{
		DataDir:          c.String(flagDataDir),
		RaftBuffer:       filepath.Join(instance.Of(c.String(flagDataDir)).RunDir(), "raft-buffer"),
		NodeName:         p.nodeName(),
		NodeIPs:          p.addrs("node-ip"),
		BindAddress:      p.addr("bind-address"),
		HTTPSPort:        p.port("https-port"),
		AdvertiseAddress: p.addr("advertise-address"),
		APIAddress:       p.addr("api-address"),
		TLSSANs:          p.list("tls-san"),
		Server:           c.String("server"),
		UnsetFlags:       p.left(),
		Flags:            p.flags(),
		Token:            c.String("token"),
		TokenFile:        c.String("token-file"),
		ClusterCIDRs:     p.prefixes("cluster-cidr"),
		ServiceCIDRs:     p.prefixes("service-cidr"),
		ExternalIPCIDRs:  p.prefixes("external-ip-cidr"),
		ClusterDNS:       p.addrs("cluster-dns"),
		ClusterDomain:    c.String("cluster-domain"),
		Overlay:          overlay.Mode(c.String("overlay")),
		ImageFallback:    c.Bool("image-pull-fallback"),
		DisableAgent:     c.Bool("disable-agent"),
		Disable:          p.list("disable"),
		Enable:           p.list("enable"),
		Ingress: ingress.Options{TrustedProxies: p.prefixes("ingress-trusted-proxies"), ACME: certificates.ACME{
			Email: c.String("acme-email"), Server: c.String("acme-server"), CAFile: c.String("acme-ca-file"), DNSWebhook: c.String("acme-dns-webhook"),
		}},
		Node: p.node(),
		NodeLoss: config.NodeLoss{
			MonitorGrace: p.duration("node-monitor-grace-period"),
			NotReady:     p.seconds("default-not-ready-toleration-seconds"),
			Unreachable:  p.seconds("default-unreachable-toleration-seconds"),
		},
		Authentication: p.authentication(),
		Authorization:  authz.Options{File: c.String("authorization-config")},
		Admission:      p.admission(),
		API: config.API{
			TLS: p.tls(), Profiling: c.Bool("profiling"), GoawayChance: p.fraction("goaway-chance"), RuntimeConfig: p.runtimeConfig(), EventTTL: p.duration("event-ttl"),
			MaxRequests: p.number("max-requests-inflight"), MaxMutatingRequests: p.number("max-mutating-requests-inflight"), NamespaceMemory: p.namespaceMemory(),
		},
		WriteKubeconfig: c.String(flagWriteKubeconfig),
		Witness:         c.Bool("witness"),
		Recover:         c.Bool("recover"),
		InsteadOf:       c.StringSlice("instead-of"),
		ConfigFile:      c.String(flagConfig),
		Backup:          p.backup(),
		Notify:          notify.Options{URLs: p.list("notify"), Heartbeats: p.list("notify-heartbeat")},
		Audit:           p.audit(),
		Encryption: encryption.Options{
			Resources: p.list("encryption-resources"), KeyProtection: c.String("encryption-key-protection"),
			PassphraseFile: c.String("encryption-passphrase-file"),
		},
	}
	cfg.LoadBalancerPools = p.pools("load-balancer-pool")
	cfg.Datastore.Endpoints, cfg.Datastore.CAFile = p.list("datastore-endpoint"), c.String("datastore-cafile")
	cfg.Datastore.CertFile, cfg.Datastore.KeyFile = c.String("datastore-certfile"), c.String("datastore-keyfile")
	if err := checkServerURL(cfg.Server); err != nil {
		p.badf("server", "%w", err)
	}
	p.log()
	err := p.err()
	if err == nil {
		// Validate would report values with errors as missing.
		err = cfg.Validate()
	}
	if err = errors.Join(fileErr, err); err != nil {
		return cfg, usageError{err}
	}
	return cfg, nil
}

func noArguments(c *cli.Context) error {
	if c.Args().Present() {
		return usagef("%s takes no arguments, got %q", commandLine(c), c.Args().First())
	}
	return nil
}
