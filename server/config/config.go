// Package config is the configuration of a server: its settings, their defaults and their validation, which of them all
// servers of a cluster share, and the settings of components that follow from them.
package config

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/agent/node"
	"skiff/internal/host/vitals"
	"skiff/internal/pki"
	"skiff/internal/upgrade"
	"skiff/proxy/overlay"
	"skiff/server/admission/noderestriction"
	"skiff/server/auth/audit"
	"skiff/server/auth/authn"
	"skiff/server/auth/authz"
	"skiff/server/backup"
	"skiff/server/cluster/join"
	"skiff/server/controllers/ingress"
	"skiff/server/controllers/loadbalancer"
	"skiff/server/encryption"
	"skiff/server/notify"
	"skiff/store/etcd"
)

// Config configures a server. The command line, the configuration file and the environment fill it;
// Validate completes and checks it.
type Config struct {
	// DataDir holds everything that must survive a restart.
	DataDir string
	// RaftBuffer is the path of a file in memory for the store, "" for none.
	RaftBuffer string
	// NodeName is the name of the server's Node object; "" keeps the current name, which is the
	// host name on the first start.
	NodeName string
	// NodeIPs are the node's addresses, at most one per family. If there are none, the node uses
	// the address of the default route's interface and follows its changes.
	NodeIPs []netip.Addr
	// BindAddress is the listen address of the HTTPS port.
	BindAddress netip.Addr
	HTTPSPort   int
	// AdvertiseAddress is the address at which others reach this server; if invalid, it is the
	// node's.
	AdvertiseAddress netip.Addr
	// APIAddress, if valid, is the floating address at which one of the servers answers.
	APIAddress netip.Addr
	// TLSSANs are additional host names and addresses for the serving certificate.
	TLSSANs []string
	// Server is the URL (https://HOST:PORT) of a server whose cluster this one joins; "" creates a
	// new cluster. It only matters on the first start.
	Server string
	// Token, or the content of TokenFile, is the join token for agents, or its secret. Without
	// both, the server generates a token on the first start. If Server is set, it is the token that
	// this server joins with.
	Token     string
	TokenFile string
	// JoinToken is the parsed token, which Validate sets.
	JoinToken pki.Token

	// Witness runs a server that only votes.
	Witness bool
	// Recover makes this server the only member of its cluster, after the others were lost for
	// good.
	Recover bool
	// InsteadOf overrules refusals of Recover, see cluster.Recover.
	InsteadOf []string

	// Datastore configures an external etcd. Without endpoints, the embedded store is used.
	Datastore etcd.Options

	// Backup configures backups.
	Backup backup.Options
	// Encryption configures how Secrets are encrypted in the store.
	Encryption encryption.Options
	// ConfigFile is the user's configuration file, which backups include. It may be missing.
	ConfigFile string
	// Upgrader replaces the executable of this process when the cluster is upgraded. It may be nil.
	Upgrader *upgrade.Member
	// Vitals watches the box; nil means only its disk and sensors.
	Vitals *vitals.Monitor
	Notify notify.Options

	// Flags are all settings as texts, which a running server reports (see Settings).
	Flags map[string]string

	// UnsetFlags are the flags that the user has not set. For these, a server that joins a cluster
	// uses the cluster's values.
	UnsetFlags []string

	ClusterCIDRs []netip.Prefix
	ServiceCIDRs []netip.Prefix
	// ExternalIPCIDRs are the ranges that services may use in spec.externalIPs.
	ExternalIPCIDRs []netip.Prefix
	// LoadBalancerPools are the addresses for services of type LoadBalancer.
	LoadBalancerPools loadbalancer.Pools
	// ClusterDNS are the service IPs of the cluster DNS; none means DefaultClusterDNS.
	ClusterDNS    []netip.Addr
	ClusterDomain string
	// Overlay is the overlay network between nodes.
	Overlay overlay.Mode

	// DisableAgent runs the control plane without a node.
	DisableAgent bool
	// Disable lists the Parts that are not started. Validate sets Disabled from it.
	Disable  []string
	Disabled Switches
	// Enable lists the OptionalAPIs to install.
	Enable []string
	// Ingress configures the built-in ingress proxy.
	Ingress ingress.Options

	// Node configures this server's node. The node's API uses the TLS options in API.
	Node node.Options

	// Audit configures the audit log. Its Path is a file, "-" for standard output, "none" for no
	// log, or "" for DefaultAuditLog in the data directory.
	Audit audit.Config

	API API

	// NodeLoss configures when nodes count as lost.
	NodeLoss NodeLoss

	// ImageFallback is that of clusterinfo.Info, unless admission demands pulls.
	ImageFallback bool
	// Authentication, Authorization and Admission configure the stages that a request passes.
	Authentication authn.Options
	Authorization  authz.Options
	Admission      Admission

	// WriteKubeconfig is the path for the administrator's kubeconfig; "" writes none.
	WriteKubeconfig string
}

// ReservedLabel reports whether the API server prevents nodes from setting this label on
// themselves.
func ReservedLabel(key string) bool {
	return key == corev1.LabelHostname || noderestriction.ForbiddenLabel(key)
}

// Validate fills in defaults and returns all mistakes, one per line.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	if c.DataDir == "" {
		bad("data-dir: must not be empty")
	}
	for _, path := range []*string{&c.DataDir, &c.WriteKubeconfig} {
		if abs, err := filepath.Abs(*path); err == nil && *path != "" {
			*path = abs
		}
	}
	if c.HTTPSPort < 1 || c.HTTPSPort > 65535 {
		bad("https-port: %d is not a port, use 1 to 65535", c.HTTPSPort)
	}
	if !c.BindAddress.IsValid() {
		c.BindAddress = netip.IPv4Unspecified()
	}
	if len(c.InsteadOf) > 0 && !c.Recover {
		bad("instead-of: it only applies to a recovery, add --recover")
	}
	if c.Witness && c.Recover {
		bad("recover: a witness cannot recover a cluster, use --recover on the server with the most recent data")
	}
	if c.Witness {
		c.DisableAgent, c.WriteKubeconfig = true, ""
	}
	c.completeParts()
	errs = append(errs, node.Validate(c.NodeName, c.NodeIPs)...)
	errs = append(errs, c.validateDatastore()...)
	errs = append(errs, c.Backup.Validate(c.DataDir)...)
	errs = append(errs, c.Encryption.Validate()...)
	errs = append(errs, c.validateNetwork()...)
	errs = append(errs, c.validatePools()...)
	errs = append(errs, c.validateAPIAddress())
	errs = append(errs, c.NodeLoss.validate()...)
	errs = append(errs, c.Audit.Validate()...)
	errs = append(errs, c.Authentication.Validate(c.ClusterDomain)...)
	errs = append(errs, c.Authorization.Validate()...)
	errs = append(errs, c.Admission.validate()...)
	errs = append(errs, c.API.validate()...)
	errs = append(errs, c.Ingress.ACME.Validate()...)
	errs = append(errs, c.validateParts()...)
	for _, san := range c.TLSSANs {
		if _, err := netip.ParseAddr(san); err == nil {
			continue
		}
		if msgs := validation.IsDNS1123Subdomain(strings.TrimPrefix(san, "*.")); len(msgs) > 0 {
			bad("tls-san: %q is neither an address nor a host name", san)
		}
	}
	if err := c.readToken(); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// readToken reads the join token from Token or TokenFile.
func (c *Config) readToken() error {
	text, err := join.ReadToken(c.Token, c.TokenFile)
	if err != nil || text == "" {
		return err
	}
	if c.JoinToken, err = pki.ParseSecret(text); err != nil {
		return fmt.Errorf("%s: %w", join.TokenKey(c.TokenFile), err)
	}
	return nil
}

// AgentToken returns the file that stores this server's join token for agents.
func (c *Config) AgentToken() *join.TokenFile {
	t := &join.TokenFile{DataDir: c.DataDir, Key: join.TokenKey(c.TokenFile)}
	if c.Server == "" { // otherwise the token is for joining the other server
		t.Configured = c.JoinToken
	}
	return t
}

// Address returns the address by which this configuration makes the node known.
func (c Config) Address() (netip.Addr, error) {
	switch {
	case c.AdvertiseAddress.IsValid():
		return c.AdvertiseAddress, nil
	case len(c.NodeIPs) > 0:
		return c.NodeIPs[0], nil
	}
	ips, err := c.Node.Selector(c.ClusterCIDRs, c.ServiceCIDRs).Find()
	if err != nil {
		return netip.Addr{}, err
	}
	return ips[0], nil
}

// UsesEtcd reports whether the state is in an external etcd.
func (c *Config) UsesEtcd() bool { return len(c.Datastore.Endpoints) > 0 }

func (c *Config) validateDatastore() []error {
	errs := c.Datastore.Validate()
	if c.UsesEtcd() && c.Witness {
		errs = append(errs, errors.New("witness: servers with --datastore-endpoint do not vote, so they need no witness"))
	}
	if c.UsesEtcd() && c.Recover {
		errs = append(errs, errors.New("recover: a server with --datastore-endpoint works without the others, recover etcd instead"))
	}
	return errs
}
