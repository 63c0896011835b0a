package pki

import (
	"net/netip"
	"slices"
	"time"
)

// DefaultLifetime is the lifetime of a leaf.
const DefaultLifetime = 365 * 24 * time.Hour

// Role determines which CA signs an identity, and for which use.
type Role int

// The roles.
const (
	// ServerRole serves the API; signed by PKI.Server.
	ServerRole Role = iota
	// ClientRole authenticates to the API server (and to kubelets); signed by
	// PKI.Client.
	ClientRole
	// FrontProxyRole authenticates to aggregated API servers; signed by
	// PKI.FrontProxy.
	FrontProxyRole
	// PeerRole is for both ends of the connections between servers; signed by
	// PKI.Peer.
	PeerRole
	// KubeletRole serves a node's own API; signed by PKI.Kubelet.
	KubeletRole
)

// Names are the names and addresses for which a serving certificate is valid.
type Names struct {
	DNS []string
	IPs []netip.Addr
}

// normal returns n sorted and without duplicates, with 4-in-6 addresses unmapped.
func (n Names) normal() Names {
	out := Names{DNS: slices.Clone(n.DNS)}
	for _, ip := range n.IPs {
		out.IPs = append(out.IPs, ip.Unmap().WithZone(""))
	}
	slices.Sort(out.DNS)
	slices.SortFunc(out.IPs, netip.Addr.Compare)
	out.DNS, out.IPs = slices.Compact(out.DNS), slices.Compact(out.IPs)
	return out
}

// Identity describes a certificate.
type Identity struct {
	// Name is the name of the file, without ".pem".
	Name string
	Role Role
	// CommonName is the user's name, Organizations are the user's groups.
	CommonName    string
	Organizations []string
	Names         Names
	// Exported is true if people copy the key from the box. Such a certificate always expires.
	Exported bool
}

// ServerNames are the parts from which an API server's names are built.
type ServerNames struct {
	NodeName      string
	ClusterDomain string
	// ServiceIPs are the addresses of the service kubernetes.default.
	ServiceIPs []netip.Addr
	// NodeIPs are the node's and the advertised addresses.
	NodeIPs []netip.Addr
	// Extra are further DNS names and addresses (--tls-san).
	Extra []string
}

// Names returns all names and addresses at which clients reach the API server.
func (s ServerNames) Names() Names {
	n := Names{
		DNS: []string{"localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + s.ClusterDomain},
		IPs: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()},
	}
	if s.NodeName != "" {
		n.DNS = append(n.DNS, s.NodeName)
	}
	n.IPs = append(append(n.IPs, s.ServiceIPs...), s.NodeIPs...)
	for _, e := range s.Extra {
		if ip, err := netip.ParseAddr(e); err == nil {
			n.IPs = append(n.IPs, ip)
		} else {
			n.DNS = append(n.DNS, e)
		}
	}
	return n
}

// APIServer returns the identity with which the API server serves clients.
func APIServer(s ServerNames) Identity {
	return Identity{Name: "apiserver", Role: ServerRole, CommonName: "skiff-apiserver", Names: s.Names()}
}

// APIServerKubeletClient returns the identity with which the API server connects to kubelets.
func APIServerKubeletClient() Identity {
	return Identity{Name: "apiserver-kubelet-client", Role: ClientRole, CommonName: "kube-apiserver-kubelet-client", Organizations: []string{"system:masters"}}
}

// FrontProxyClient returns the identity with which the API server connects to aggregated API
// servers.
func FrontProxyClient() Identity {
	return Identity{Name: "front-proxy-client", Role: FrontProxyRole, CommonName: "front-proxy-client"}
}

// Admin returns the identity of the cluster's administrator.
func Admin() Identity {
	return Identity{Name: "admin", Role: ClientRole, CommonName: "system:admin", Organizations: []string{"system:masters"}, Exported: true}
}

// PeerName is the name in the certificates that servers use among each other, whatever their
// addresses are.
const PeerName = "skiff-peer"

// Peer returns the identity that a server uses for connections with other servers.
func Peer(server string) Identity {
	return Identity{Name: "peer", Role: PeerRole, CommonName: server, Names: Names{DNS: []string{PeerName}}}
}

// KubeletClient returns the identity of a node's agent.
func KubeletClient(node string) Identity {
	return Identity{Name: "kubelet-client", Role: ClientRole, CommonName: "system:node:" + node, Organizations: []string{"system:nodes"}}
}

// KubeletServing returns the identity with which a node serves its own HTTPS API.
func KubeletServing(node string, ips []netip.Addr) Identity {
	return Identity{
		Name: "kubelet-serving", Role: KubeletRole, CommonName: "system:node:" + node, Organizations: []string{"system:nodes"},
		Names: Names{DNS: []string{node, "localhost"}, IPs: append([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, ips...)},
	}
}
