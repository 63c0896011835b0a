package csrapproving

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/internal/kube/nodeutil"
	"skiff/server/controllers/reconcile/csr"
)

// decideServing evaluates a request for a node's own serving certificate, which must contain only
// names and addresses of the node.
func (r *reconciler) decideServing(ctx context.Context, req *x509.CertificateRequest) (decision, error) {
	if v, err := r.claim(ctx, req, true); err != nil || v != (decision{}) {
		return v, err
	}
	name := strings.TrimPrefix(req.Subject.CommonName, csr.NodeUserPrefix)
	for _, dns := range req.DNSNames {
		if dns != name && dns != "localhost" {
			return denied(ReasonNames, "%q is not a name of node %q", dns, name), nil
		}
	}
	for _, raw := range req.IPAddresses {
		ip, _ := netip.AddrFromSlice(raw)
		why, err := r.notAnAddressOf(ctx, name, ip.Unmap())
		if err != nil {
			return decision{}, err
		}
		if why != "" {
			return denied(ReasonNames, "node %q cannot have the address %s: %s", name, ip.Unmap(), why), nil
		}
	}
	return approved("The names and addresses belong to the node."), nil
}

// reserved returns the reason why no joining node can use this name, or "" if there is none.
func (r *reconciler) reserved(ctx context.Context, name string) (string, error) {
	if msgs := validation.IsDNS1123Subdomain(name); len(msgs) > 0 || len(name) > maxNodeName {
		return fmt.Sprintf("%q is not a valid node name", name), nil
	}
	if r.IsServer(name) { // a witness, or a server without an agent, has no Node that would hold the name
		return fmt.Sprintf("%q is a name of the server", name), nil
	}
	servers, err := r.ServerNames(ctx)
	if err != nil {
		return "", err
	}
	for _, dns := range servers.DNS {
		parent, wildcard := strings.CutPrefix(dns, "*.")
		_, domain, _ := strings.Cut(name, ".")
		if name == dns || wildcard && domain == parent {
			return fmt.Sprintf("%q is a name of the server", name), nil
		}
	}
	return "", nil
}

// notAnAddressOf returns the reason why the node cannot have this address, or "" if there is none.
// It cannot verify that the address belongs to the node; only the node itself reports that in its
// status.
func (r *reconciler) notAnAddressOf(ctx context.Context, name string, ip netip.Addr) (string, error) {
	servers, err := r.ServerNames(ctx)
	if err != nil {
		return "", err
	}
	within := func(ranges []netip.Prefix) bool {
		return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
	}
	switch {
	case ip.IsLoopback():
		return "", nil
	case !ip.IsGlobalUnicast():
		return "it is not a unicast address", nil
	case within(r.ServiceCIDRs):
		return "it is in the service range", nil
	case within(r.ClusterCIDRs):
		return "it is in the pod range", nil
	case slices.Contains(servers.IPs, ip):
		return "it belongs to a server", nil
	}
	return r.addressHolder(name, ip)
}

// addressHolder returns an explanation if another node has the address, and "" otherwise. A
// connection from the address takes precedence over the addresses in the status of other nodes.
func (r *reconciler) addressHolder(name string, ip netip.Addr) (string, error) {
	switch at := r.NodeAt(ip); at {
	case name:
		return "", nil
	case "":
	default:
		return fmt.Sprintf("node %q is connected from this address", at), nil
	}
	nodes, err := r.nodes.List(labels.Everything())
	if err != nil {
		return "", err
	}
	for _, n := range nodes {
		if n.Name != name && nodeutil.HasAddress(n, ip) {
			return fmt.Sprintf("it belongs to node %q; if that node no longer exists, run: kubectl delete node %s", n.Name, n.Name), nil
		}
	}
	return "", nil
}
