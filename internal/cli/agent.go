package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent"
	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/pki"
	"skiff/internal/upgrade"
	"skiff/server/cluster/join"
)

func agentCommand() *cli.Command {
	return &cli.Command{
		Name:      "agent",
		Usage:     "join a cluster as a node",
		UsageText: "skiff agent --server https://HOST:6443 --token TOKEN [flags]\nskiff agent [flags]",
		Description: `--server and --token are only needed until the box has joined; ` + "`skiff token create`" + ` on a server
prints a token. From then on the node has its own certificates and knows the cluster's servers. It
starts and runs even when none can be reached.`,
		Flags:  agentFlags(),
		Action: withLastGoodConfig(datadir.Agent, runAgent),
	}
}

func runAgent(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if stopped, err := resumeMigration(c); stopped || err != nil {
		return err
	}
	if err := resumeReplacement(c, datadir.Agent); err != nil {
		return err
	}
	cfg, err := agentConfig(c, true)
	if err != nil {
		return publishRefusal(cfg.DataDir, datadir.Agent, err)
	}
	cfg.Vitals = newVitals(c, datadir.Agent, boxOfAgent(c, new(cfg)))
	return runProcess(c, datadir.Agent, cfg.DataDir, cfg.Vitals, cfg.Node.Kubelet.Shutdown, func(ctx context.Context, show *reporter, member *upgrade.Member) error {
		cfg.Upgrader = member
		return agent.New(cfg, agentReporter{show}).Run(ctx)
	})
}

// agentConfig reads and validates the agent's flags and the configuration file.
// If joins is set, a box that has not joined yet must have a server and a token.
func agentConfig(c *cli.Context, joins bool) (agent.Config, error) {
	fileErr := loadConfig(c)
	p := parser{Context: c}
	if err := checkServerURL(c.String("server")); err != nil {
		p.badf("server", "%w", err)
	}
	cfg := agent.Config{
		DataDir:        c.String(flagDataDir),
		NodeName:       p.nodeName(),
		NodeIPs:        p.addrs("node-ip"),
		Server:         c.String("server"),
		Token:          p.joinToken(),
		NodeAPIAddress: p.addr("node-api-address"),
		Node:           p.node(),
	}
	cfg.Node.TLS = p.tls()
	if cfg.DataDir == "" {
		p.badf(flagDataDir, "must not be empty")
	} else if abs, err := filepath.Abs(cfg.DataDir); err == nil {
		cfg.DataDir = abs
	}
	if joins {
		p.needServer(cfg)
	}
	p.errs = append(p.errs, node.Validate(cfg.NodeName, cfg.NodeIPs)...)
	p.log()
	if err := errors.Join(fileErr, p.err()); err != nil {
		return cfg, usageError{err}
	}
	return cfg, nil
}

// agentReporter reports the progress of an agent's start.
type agentReporter struct{ *reporter }

// Ready implements agent.Observer.
func (r agentReporter) Ready(s agent.Summary) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetToken()
	r.config.keep(r.dataDir)
	rememberDisks(r.dataDir)
	defer r.offer()
	r.notify.ready("node "+s.Node+" of "+s.Server, s.Healthy)
	r.state.Ready(runstate.Summary{URL: s.Server, Node: s.Node, ServerDown: s.ServerDown})
	offline := ""
	if s.ServerDown {
		offline = " without the server, which is not responding; if its address has changed, restart once with --server https://HOST:6443"
	}
	if !r.terminal {
		slog.Info("ready"+offline, "node", s.Node, "server", s.Server, "ms", time.Since(started).Milliseconds())
		return
	}
	fmt.Fprintf(r.out, "\nNode %s of %s is ready after %.1f s%s. Ctrl-C stops the agent; containers keep running.\n", s.Node, s.Server, time.Since(started).Seconds(), offline)
}

// joinToken reads the token that a node joins with. It must be a full one, whose hash
// identifies the server.
func (p *parser) joinToken() pki.Token {
	text, err := join.ReadToken(p.String("token"), p.String("token-file"))
	switch {
	case err != nil:
		p.errs = append(p.errs, err)
	case text == "":
	default:
		token, err := pki.ParseToken(text)
		if err != nil {
			p.badf("token", "%w; `skiff token create` on a server prints one", err)
		}
		return token
	}
	return pki.Token{}
}

// needServer reports a missing server or token, unless the box has joined already.
func (p *parser) needServer(cfg agent.Config) {
	marker, err := datadir.ReadMarker(cfg.DataDir)
	if err != nil || marker != nil && marker.ServedBy() == datadir.Server || datadir.CheckDisks(cfg.DataDir) != nil {
		return // the agent reports it
	}
	if cfg.Server == "" && agent.Server(cfg.DataDir) == "" {
		p.badf("server", "is missing; use --server https://HOST:6443")
	}
	if p.String("token") == "" && p.String("token-file") == "" && (marker == nil || marker.ServedBy() != datadir.Agent) && agent.Server(cfg.DataDir) == "" {
		p.badf("token", "is missing; `skiff token create` on a server prints one")
	}
}

// checkServerURL returns an error unless s is empty, https://HOST or https://HOST:PORT.
func checkServerURL(s string) error {
	if s == "" {
		return nil
	}
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return fmt.Errorf("%q is not an address like https://HOST:6443", s)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" || u.Path != "" && u.Path != "/" {
		return fmt.Errorf("%q has more than a scheme, host and port; use https://%s", s, u.Host)
	}
	if port := u.Port(); port != "" {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return fmt.Errorf("%q does not have a port from 1 to 65535", s)
		}
	}
	return nil
}
