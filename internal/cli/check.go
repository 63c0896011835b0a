package cli

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"

	"github.com/urfave/cli/v2"

	"skiff/agent"
	"skiff/agent/join"
	"skiff/agent/kubelet"
	"skiff/agent/node"
	"skiff/internal/cli/check"
	"skiff/internal/files/datadir"
	"skiff/internal/version"
	"skiff/proxy/overlay"
	"skiff/server"
)

func checkCommand() *cli.Command {
	return &cli.Command{
		Name:      "check",
		Usage:     "check whether this box can run skiff",
		UsageText: "skiff check [--server https://HOST:6443] [flags]\nskiff check --cis [-o json]",
		Description: `This checks whether this box can run a server with these flags or, with --server, an agent of that
server. It does not change anything.

With --cis, it checks the running server and its cluster against the CIS Kubernetes Benchmark.`,
		Flags:  append(append(serverFlags(), agentOwnFlags()...), benchmarkFlags()...),
		Action: runCheck,
	}
}

func runCheck(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if c.Bool("cis") {
		return runBenchmark(c)
	}
	box, err := plannedBox(c)
	if err != nil {
		return err
	}
	if err := setUpLog(c, c.App.ErrWriter, slog.LevelWarn); err != nil {
		return err
	}
	if !check.Run(c.Context, c.App.Writer, check.All(box)) {
		return exitCode(exitFailure)
	}
	return nil
}

// plannedBox returns the box that the flags describe: an agent if they name a server, otherwise a
// server. Servers have joined another one as well, so if only the configuration file names one, the
// data directory decides.
func plannedBox(c *cli.Context) (check.Box, error) {
	if err := loadConfig(c); err != nil {
		return serverBox(c) // which reports all mistakes
	}
	agent := c.String("server") != ""
	if m, err := datadir.ReadMarker(c.String(flagDataDir)); err == nil && m != nil && m.ServedBy() != "" && (!agent || originOf(c, "server") != "server") {
		agent = m.ServedBy() == datadir.Agent
	}
	if agent {
		return agentBox(c)
	}
	return serverBox(c)
}

func serverBox(c *cli.Context) (check.Box, error) {
	cfg, err := serverConfig(c)
	if err != nil {
		return check.Box{}, err
	}
	return boxOfServer(c, &cfg), nil
}

func boxOfServer(c *cli.Context, cfg *server.Config) check.Box {
	box := check.Box{
		DataDir: cfg.DataDir, Role: datadir.Server, Overlay: cfg.ActiveOverlay(), Built: version.Built(), Address: cfg.Address, Interface: cfg.Node.Interface,
		Node: !cfg.DisableAgent, DNS: !cfg.DisableAgent && !cfg.Disabled.DNS, VolumeDirs: cfg.Node.Volumes.OtherDirs, Reserved: reservedCheck(&cfg.Node.Kubelet, cfg.DataDir),
		RuntimeEndpoint: cfg.Node.ContainerRuntimeEndpoint,
		Ports:           []check.Port{{At: netip.AddrPortFrom(cfg.BindAddress, uint16(cfg.HTTPSPort)), Or: "choose another --https-port"}},
		Own:             map[string][]netip.Addr{originOf(c, "node-ip"): cfg.NodeIPs, originOf(c, "bind-address"): {cfg.BindAddress}},
		Ranges:          node.Ranges(string(cfg.ActiveOverlay()), cfg.ClusterCIDRs, cfg.ServiceCIDRs),
	}
	if box.Node {
		box.Ports = append(box.Ports, nodePort(netip.IPv4Unspecified(), "run without a node (--disable-agent)"))
	}
	return box
}

// agentBox uses defaults for settings that only the server knows.
func agentBox(c *cli.Context) (check.Box, error) {
	cfg, err := agentConfig(c, false)
	if err != nil {
		return check.Box{}, err
	}
	return boxOfAgent(c, &cfg), nil
}

func boxOfAgent(c *cli.Context, cfg *agent.Config) check.Box {
	at := cfg.NodeAPIAddress
	if !at.IsValid() {
		at = netip.IPv4Unspecified()
	}
	return check.Box{
		DataDir: cfg.DataDir, Role: datadir.Agent, Overlay: overlay.VXLAN, Built: version.Built(), Address: cfg.Address, Interface: cfg.Node.Interface,
		Node: true, DNS: true, VolumeDirs: cfg.Node.Volumes.OtherDirs, Reserved: reservedCheck(&cfg.Node.Kubelet, cfg.DataDir),
		RuntimeEndpoint: cfg.Node.ContainerRuntimeEndpoint,
		Own:             map[string][]netip.Addr{originOf(c, "node-ip"): cfg.NodeIPs, originOf(c, "node-api-address"): {at}},
		Ports:           []check.Port{nodePort(at, "choose another --node-api-address")},
		Server: func(ctx context.Context) (string, error) {
			return join.CheckServer(ctx, cmp.Or(cfg.Server, agent.Server(cfg.DataDir)), cfg.Token)
		},
	}
}

// nodePort returns the port of the node's API.
func nodePort(at netip.Addr, or string) check.Port {
	return check.Port{At: netip.AddrPortFrom(at, kubelet.DefaultPort), Or: or}
}

// reservedCheck returns the check of the reserved resources, nil if there are none.
func reservedCheck(o *kubelet.Options, dataDir string) func() error {
	if len(o.Reserved) == 0 {
		return nil
	}
	return func() error { return o.CheckReserved(dataDir) }
}
