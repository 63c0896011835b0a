package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/host/vitals"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/upgrade"
)

// Config configures an agent.
type Config struct {
	// DataDir holds everything that must survive a restart.
	DataDir string
	// NodeName is the name of this box's Node object. If empty, the node keeps its name, which is
	// at first the host name.
	NodeName string
	// NodeIPs are the node's addresses, at most one per family. If empty, the address of the
	// default route's interface is used.
	NodeIPs []netip.Addr
	// Server is the URL of a server of the cluster, https://HOST:PORT.
	Server string
	// Token is the join token. It may be empty if the node has joined already.
	Token pki.Token
	// NodeAPIAddress is the address that the node's API listens on; the zero Addr means all
	// addresses. On loopback it is reachable only through the agent's tunnels to the servers.
	NodeAPIAddress netip.Addr
	Node           node.Options
	// Upgrader replaces the executable of this process when the cluster is upgraded. It may be nil.
	Upgrader *upgrade.Member
	// Vitals, if not nil, watches the box.
	Vitals *vitals.Monitor
}

// Observer observes an agent's start.
type Observer = node.Observer[Summary]

// Summary describes an agent that is ready.
type Summary struct {
	// Node is the node's name, and Server the URL of its server.
	Node, Server string
	// ServerDown reports that no server answers, so that the node runs on cached objects.
	ServerDown bool
	// Healthy returns an error if the process is unhealthy.
	Healthy func() error
}

// dir returns the agent's subdirectory of the data directory.
func (c *Config) dir() string { return filepath.Join(c.DataDir, datadir.AgentDir) }

// openDataDir locks the data directory and sets c.NodeName. It fails if another process uses the
// directory, a newer version has used it, or it belongs to a server or another node.
func (c *Config) openDataDir() (*datadir.Dir, error) {
	dir, err := datadir.Open(c.DataDir, datadir.Agent)
	if err != nil {
		return nil, fmt.Errorf("data-dir: %w", err)
	}
	name, err := node.NameIn(c.DataDir, dir.Marker().Node, c.NodeName)
	if err == nil {
		c.NodeName = name
		err = node.FollowMove(dir)
	}
	if err == nil {
		err = node.MakeExternalDirs(dir, c.Node)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// mark records in the data directory which node and cluster it belongs to.
func (c *Config) mark(dir *datadir.Dir, authority string, info clusterinfo.Info) error {
	return dir.Update(func(m *datadir.Marker) {
		m.Role, m.Node, m.Authority = datadir.Agent, c.NodeName, authority
		m.ClusterDNS, m.RuntimeEndpoint = info.ClusterDNS, c.Node.ContainerRuntimeEndpoint
	})
}

// nodeConfig returns the node's configuration with its initial addresses.
func (c *Config) nodeConfig(ips []netip.Addr, info clusterinfo.Info) node.Config {
	cfg := c.Node.ConfigFor(c.DataDir, c.NodeName, ips, info)
	cfg.OnTrial = c.Upgrader.OnTrial()
	if c.NodeAPIAddress.IsValid() {
		cfg.Kubelet.BindAddress = c.NodeAPIAddress.String()
	}
	return cfg
}

// Address returns the node's address before it joins. The cluster's ranges are unknown then, so it
// can be an address that an earlier run left on this box.
func (c *Config) Address() (netip.Addr, error) {
	if len(c.NodeIPs) > 0 {
		return c.NodeIPs[0], nil
	}
	ips, err := c.Node.Selector().Find()
	if err != nil {
		return netip.Addr{}, err
	}
	return ips[0], nil
}
