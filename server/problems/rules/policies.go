package rules

import (
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/ingressconfig"
	"skiff/internal/protocol/networkpolicy"
)

// maxPolicies limits the work for a namespace. With more, its policies are not judged.
const maxPolicies = 200

// gatewayController is the name of the built-in controller in the status of routes.
const gatewayController = "skiff.io/gateway"

// isolation is a NetworkPolicy for ingress.
type isolation struct {
	pods        labels.Selector
	admitsProxy bool
}

// policies finds the backends of routes that NetworkPolicies close to the ingress proxy. It does not compare ports.
// To another engine the proxy is a program of the node, and each has its own rules for those.
func policies(c *Cluster) {
	if len(c.NetworkPolicies) == 0 || c.OtherPolicyEngine {
		return
	}
	addresses, sources := c.proxyEndpoints()
	backends, isolations := c.proxied(addresses), map[string][]isolation{}
	admits := func(r networkingv1.NetworkPolicyIngressRule) bool { return c.admitsProxy(r, sources) }
	for _, p := range c.NetworkPolicies {
		if len(backends) > 0 && len(isolations[p.Namespace]) <= maxPolicies && slices.Contains(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) {
			isolations[p.Namespace] = append(isolations[p.Namespace], isolation{selectorOf(&p.Spec.PodSelector), slices.ContainsFunc(p.Spec.Ingress, admits)})
		}
	}
	for _, s := range c.Services {
		ref, all := workload.Ref(s), isolations[s.Namespace]
		if !backends[ref] || len(all) == 0 || len(all) > maxPolicies {
			continue
		}
		if pods := c.selected(ref); len(pods) > 0 && isClosed(pods[0], all) {
			c.report(ref, metav1.Time{}, warning.Problem("RouteBackendIsolated", ref.String()+" is behind a route, but no NetworkPolicy lets the ingress proxy reach its pods",
				"allow ingress from the pods with the label k8s-app=skiff-ingress in the namespace kube-system")).affecting(pods...)
		}
	}
}

func isClosed(p *pod, all []isolation) (closed bool) {
	for _, i := range all {
		if !p.Spec.HostNetwork && i.pods.Matches(labels.Set(p.Labels)) {
			if i.admitsProxy {
				return false
			}
			closed = true
		}
	}
	return closed
}

func selectorOf(s *metav1.LabelSelector) labels.Selector {
	if selector, err := metav1.LabelSelectorAsSelector(s); err == nil {
		return selector
	}
	return labels.Nothing()
}

// maxProxies limits the nodes whose addresses are compared with an ipBlock.
const maxProxies = 16

// proxyEndpoints returns the addresses of the nodes that run the proxy, and those from which it may connect to pods.
func (c *Cluster) proxyEndpoints() (addresses map[string]bool, sources []netip.Addr) {
	addresses = map[string]bool{}
	for _, name := range ingressconfig.NodeSlices {
		for i, e := range ptr.Deref(get(c.EndpointSlices, ingressconfig.Namespace, name), discoveryv1.EndpointSlice{}).Endpoints {
			if len(e.Addresses) == 0 {
				continue
			}
			addresses[e.Addresses[0]] = true
			if n := get(c.Nodes, "", ptr.Deref(e.NodeName, "")); n != nil && i < maxProxies {
				sources = append(sources, ingressconfig.ProxySources(n)...)
				if own, err := netip.ParseAddr(e.Addresses[0]); err == nil && !ingressconfig.SourcesOf(n).OwnProxySource {
					sources = append(sources, own)
				}
			}
		}
	}
	return addresses, sources
}

// admitsProxy reports whether a rule may allow connections from the proxy.
func (c *Cluster) admitsProxy(r networkingv1.NetworkPolicyIngressRule, sources []netip.Addr) bool {
	system := ptr.Deref(get(c.Namespaces, "", ingressconfig.Namespace), corev1.Namespace{})
	return len(r.From) == 0 || slices.ContainsFunc(r.From, func(peer networkingv1.NetworkPolicyPeer) bool {
		if peer.IPBlock != nil {
			block, _ := netip.ParsePrefix(peer.IPBlock.CIDR)
			return !block.IsValid() || slices.ContainsFunc(sources, block.Contains)
		}
		s := networkpolicy.PodSelector{Namespaces: ptr.Deref(peer.NamespaceSelector, metav1.LabelSelector{}), Pods: ptr.Deref(peer.PodSelector, metav1.LabelSelector{})}
		return peer.NamespaceSelector != nil && (s.NamesIngressController() ||
			selectorOf(&s.Namespaces).Matches(labels.Set(system.Labels)) && selectorOf(&s.Pods).Matches(labels.Set{networkpolicy.ProxyLabel: ingressconfig.ServiceName}))
	})
}

// proxied returns the Services behind the Ingresses and HTTPRoutes that the built-in proxy serves. addresses are those of its
// nodes. It leaves out the proxy's own namespace, where a plain podSelector can select it.
func (c *Cluster) proxied(addresses map[string]bool) map[health.Object]bool {
	backends := map[health.Object]bool{}
	for _, s := range c.Services {
		for _, at := range s.Status.LoadBalancer.Ingress {
			addresses[at.IP] = addresses[at.IP] || s.Namespace == ingressconfig.Namespace && s.Labels[ingressconfig.ManagedByLabel] == ingressconfig.ManagedBy
		}
	}
	for _, ing := range c.Ingresses {
		if at := ing.Status.LoadBalancer.Ingress; len(at) > 0 && addresses[at[0].IP] {
			for _, b := range backendsOf(ing) {
				backends[b.service] = true
			}
		}
	}
	for _, r := range c.Routes {
		for _, parent := range r.Status.Parents {
			for _, service := range r.backends() {
				backends[service] = backends[service] || parent.ControllerName == gatewayController && service.Namespace == r.Metadata.Namespace
			}
		}
	}
	maps.DeleteFunc(backends, func(o health.Object, is bool) bool { return !is || o.Namespace == ingressconfig.Namespace })
	return backends
}
