package addressrestriction

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/nodeutil"
	"skiff/server/admission"
)

// apiService is the name of the Service of the API servers, in the namespace default.
const apiService = "kubernetes"

var errAPIService = errors.New("only an administrator of the cluster can change where the kubernetes Service points")

func (p *Plugin) withholdAddresses(ctx context.Context, a *admission.Attributes, old, svc *corev1.Service) {
	if granted, changed := grant.Status(old, svc.Status.LoadBalancer.Ingress); changed && !p.isClusterWide(ctx, a, "status") {
		svc.Status.LoadBalancer.Ingress = granted
		a.AddWarning("status.loadBalancer.ingress: nodes do not forward the new addresses, because that needs permission to update services/status in all namespaces")
	}
}

func (p *Plugin) checkService(old, svc *corev1.Service) error {
	if svc.Namespace == metav1.NamespaceDefault && svc.Name == apiService && !equality.Semantic.DeepEqual(old.Spec, svc.Spec) {
		return errAPIService
	}
	if err := checkStatus(old, svc); err != nil {
		return err
	}
	return grant.Ports{ExternalIPs: p.ExternalIPs, Services: p.allServices}.Check(old, svc)
}

func checkStatus(old, svc *corev1.Service) error {
	// The status is the only record of Skiff's load balancer: of who has an address, which ports, and since when.
	for _, name := range []string{grant.NodeAddressesCondition, grant.PoolAddressesCondition} {
		if !equality.Semantic.DeepEqual(meta.FindStatusCondition(old.Status.Conditions, name), meta.FindStatusCondition(svc.Status.Conditions, name)) {
			return fmt.Errorf("only Skiff's load balancer can change the condition %s", name)
		}
	}
	if grant.BuiltIn(old) != grant.BuiltIn(svc) {
		return errors.New("only Skiff's load balancer can change its conditions")
	}
	if _, changed := grant.Status(old, svc.Status.LoadBalancer.Ingress); changed { // by a webhook or a policy, after Admit
		return errors.New("new addresses in status.loadBalancer.ingress need the ipMode Proxy, or permission to update services/status in all namespaces")
	}
	return nil
}

func (p *Plugin) allServices() []*corev1.Service {
	list, _ := p.Services.List(labels.Everything()) // a cache does not fail
	return list
}

// keepNodeAddresses ignores a node's new addresses if one of them is that of a Service. Other nodes would stop forwarding it
// (grant.OnNode). The rest of the status is stored, because the box may really have the address, as with kube-vip.
func (p *Plugin) keepNodeAddresses(a *admission.Attributes, old, node *corev1.Node) {
	if slices.Equal(old.Status.Addresses, node.Status.Addresses) {
		return
	}
	nodes, _ := p.Nodes.List(labels.Everything()) // a cache does not fail
	for _, svc := range p.allServices() {
		for _, address := range grant.WholeAddresses(svc) {
			has := func(n *corev1.Node) bool { return nodeutil.HasAddress(n, address) }
			if has(node) && !has(old) && !slices.ContainsFunc(nodes, has) && !p.isExternalIP(address) {
				node.Status.Addresses = slices.Clone(old.Status.Addresses)
				a.AddWarning(fmt.Sprintf("status.addresses: not changed, because %s is the address of a service", address))
				return
			}
		}
	}
}

// isExternalIP reports whether tenants can choose an address, which must not keep a node from moving there.
func (p *Plugin) isExternalIP(a netip.Addr) bool {
	return slices.ContainsFunc(p.ExternalIPs, func(r netip.Prefix) bool { return r.Contains(a) })
}
