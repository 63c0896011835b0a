package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/services"
)

var ingressPorts = []uint16{translate.HTTPPort, translate.HTTPSPort}

// gatewayAnnotation is the name of the Gateway that an EndpointSlice is for, or the PortOwner of a class.
const gatewayAnnotation = "skiff.io/gateway"

// endpoint is where clients reach the proxy. If it has a problem, it lacks addresses.
type endpoint struct {
	addresses []string
	problem   *translate.Problem
}

type endpoints struct {
	nodes    []*corev1.Node
	ingress  endpoint
	gateways map[*translate.Gateway]endpoint
	// classes has those with an address of their own.
	classes map[*translate.IngressClass]endpoint
}

func (e endpoints) ofClass(c *translate.IngressClass) endpoint {
	if len(c.Balancer) == 0 {
		return e.ingress
	}
	return e.classes[c]
}

// ensureServices maintains the service skiff-ingress, and those of Gateways with their own addresses. Their endpoints are the nodes.
func (r *reconciler) ensureServices(ctx context.Context, out *translate.Output, nodes []*corev1.Node) (endpoints, error) {
	e := endpoints{nodes: nodes, ingress: nodeEndpoint(nodes, ingressPorts), gateways: map[*translate.Gateway]endpoint{}}
	wanted := map[string]bool{}
	var errs []error
	if len(out.Ports) > 0 {
		svc := newService(ingressconfig.Namespace, ingressconfig.ServiceName, map[int32]uint16{translate.HTTPPort: translate.HTTPPort, translate.HTTPSPort: translate.HTTPSPort})
		if has := r.objects.Service(svc.Namespace, svc.Name); r.LoadBalancers && (out.SharesPorts || grant.Shares(has)) || len(sourceRanges(has)) > 0 {
			makeLoadBalancer(svc)
		}
		wanted[reconcile.Key(svc)] = true
		has, err := r.ensureService(ctx, svc, nodes, "")
		if errs = append(errs, err); has != nil && e.ingress.problem == nil && len(balancerAddresses(has)) > 0 {
			e.ingress.addresses = balancerAddresses(has)
		}
	}
	e.classes = map[*translate.IngressClass]endpoint{}
	for _, c := range out.OwnAddresses {
		svc := classService(c)
		wanted[reconcile.Key(svc)] = true
		has, err := r.ensureService(ctx, svc, nodes, c.PortOwner())
		errs, e.classes[c] = append(errs, err), endpoint{}
		if has != nil && nodeEndpoint(nodes, portsOf(c)).problem == nil {
			e.classes[c] = endpoint{addresses: balancerAddresses(has)}
		}
	}
	for _, g := range out.Gateways {
		e.gateways[g] = nodeEndpoint(nodes, targetPorts(g))
		if len(g.Forwarded()) > 0 {
			svc := gatewayService(g)
			wanted[reconcile.Key(svc)] = true
			has, err := r.ensureService(ctx, svc, nodes, g.Object.Name)
			errs, e.gateways[g] = append(errs, err), gatewayEndpoint(g, has, err, e.gateways[g])
		}
	}
	for _, svc := range list[corev1.Service](r.Informers.Services().Informer()) {
		if svc.Labels[managedByLabel] == managedBy && !wanted[reconcile.Key(svc)] && svc.DeletionTimestamp == nil && !r.keepsRanges(svc, out) {
			errs = append(errs, reconcile.IgnoreNotFound(r.Client.CoreV1().Services(svc.Namespace).Delete(ctx, svc.Name, metav1.DeleteOptions{})))
		}
	}
	for _, slice := range r.ownSlices() {
		if !wanted[slice.Namespace+"/"+slice.Labels[discoveryv1.LabelServiceName]] {
			errs = append(errs, reconcile.IgnoreNotFound(r.Client.DiscoveryV1().EndpointSlices(slice.Namespace).Delete(ctx, slice.Name, metav1.DeleteOptions{})))
		}
	}
	return e, errors.Join(errs...)
}

// keepsRanges reports whether an unused service has to stay. Otherwise the next Ingress, or a repaired Gateway, would be open to all,
// or find that a guest has its address.
func (r *reconciler) keepsRanges(svc *corev1.Service, out *translate.Output) bool {
	return !r.Disabled && (len(sourceRanges(svc)) > 0 || grant.Shares(svc)) && (svc.Namespace == ingressconfig.Namespace && svc.Name == ingressconfig.ServiceName ||
		slices.ContainsFunc(out.Gateways, func(g *translate.Gateway) bool { return g.HasLoadBalancer && metav1.IsControlledBy(svc, g.Object) }))
}

func targetPorts(g *translate.Gateway) []uint16 { return slices.Sorted(maps.Values(g.Ports)) }

// newService returns a service without a selector. ports has the ports of the nodes by its own.
func newService(namespace, name string, ports map[int32]uint16) *corev1.Service {
	svc := &corev1.Service{
		Namespace: namespace, Name: name, Labels: map[string]string{managedByLabel: managedBy},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP, IPFamilyPolicy: ptr.To(corev1.IPFamilyPolicyPreferDualStack)},
	}
	for _, port := range slices.Sorted(maps.Keys(ports)) {
		svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{
			Name: portPrefix + strconv.Itoa(int(port)), Protocol: corev1.ProtocolTCP, Port: port, TargetPort: intstr.FromInt(int(ports[port])),
		})
	}
	return svc
}

// portPrefix precedes the number in the name of a port.
const portPrefix = "tcp-"

// makeLoadBalancer keeps the clients' addresses.
func makeLoadBalancer(svc *corev1.Service) {
	svc.Spec.Type, svc.Spec.ExternalTrafficPolicy = corev1.ServiceTypeLoadBalancer, corev1.ServiceExternalTrafficPolicyLocal
}

func portsOf(c *translate.IngressClass) []uint16 { return []uint16{c.HTTP, c.HTTPS} }

// classService returns the load balancer of a class with an address of its own.
func classService(c *translate.IngressClass) *corev1.Service {
	name := ingressconfig.ServiceName + "-class-" + c.GetName()
	if len(validation.IsDNS1035Label(name)) > 0 {
		name = ingressconfig.SecretName("class", c.GetName())
	}
	svc := newService(ingressconfig.Namespace, name, map[int32]uint16{translate.HTTPPort: c.HTTP, translate.HTTPSPort: c.HTTPS})
	makeLoadBalancer(svc)
	svc.Annotations = c.Balancer
	return svc
}

// gatewayService implements GEP-1762.
func gatewayService(g *translate.Gateway) *corev1.Service {
	from := g.Object
	name := from.Name + "-" + ClassName
	if len(validation.IsDNS1035Label(name)) > 0 {
		name = ingressconfig.SecretName("gateway", from.Name)
	}
	svc := newService(from.Namespace, name, nil)
	svc.Spec.Ports = gatewayPorts(g)
	makeLoadBalancer(svc)
	svc.OwnerReferences = []metav1.OwnerReference{{APIVersion: from.APIVersion, Kind: "Gateway", Name: from.Name, UID: from.UID, Controller: new(true)}}
	infrastructure := ptr.Deref(from.Spec.Infrastructure, gatewayv1.GatewayInfrastructure{})
	for k, v := range infrastructure.Labels {
		svc.Labels[string(k)] = cmp.Or(svc.Labels[string(k)], string(v))
	}
	if len(validation.IsValidLabelValue(from.Name)) == 0 {
		svc.Labels[gatewayv1.GatewayNameLabelKey] = from.Name
	}
	svc.Annotations = map[string]string{}
	for k, v := range infrastructure.Annotations {
		svc.Annotations[string(k)] = string(v)
	}
	if len(g.Addresses) > 0 {
		var texts []string
		for _, a := range g.Addresses {
			texts = append(texts, a.String())
		}
		svc.Annotations[addressesAnnotation] = strings.Join(texts, ",")
	}
	return svc
}

func balancerAddresses(svc *corev1.Service) (addresses []string) {
	for _, i := range svc.Status.LoadBalancer.Ingress {
		addresses = append(addresses, cmp.Or(i.IP, i.Hostname))
	}
	return addresses
}

// balancerEndpoint returns the endpoint of a Gateway whose service was ensured with the result svc and err.
func balancerEndpoint(g *translate.Gateway, svc *corev1.Service, err error, noNodes *translate.Problem) endpoint {
	if svc == nil {
		return endpoint{problem: &translate.Problem{Reason: string(gatewayv1.GatewayReasonAddressNotAssigned), Message: fmt.Sprintf("The Gateway has no service: %v", err)}}
	}
	e := endpoint{addresses: balancerAddresses(svc), problem: noNodes}
	see := fmt.Sprintf("; see the events of the service %s", svc.Name)
	if i := slices.IndexFunc(g.Addresses, func(a netip.Addr) bool { return !slices.Contains(e.addresses, a.String()) }); i >= 0 {
		e.problem = &translate.Problem{Reason: string(gatewayv1.GatewayReasonAddressNotUsable), Message: "The load balancer was not assigned the address " + g.Addresses[i].String() + see}
	} else if len(e.addresses) == 0 && noNodes == nil {
		e.problem = &translate.Problem{Reason: string(gatewayv1.GatewayReasonAddressNotAssigned), Message: "The load balancer has no address" + see}
	}
	return e
}

// ensureSlices makes the nodes the endpoints of a service.
func (r *reconciler) ensureSlices(ctx context.Context, svc *corev1.Service, nodes []*corev1.Node, gateway string) (err error) {
	for _, family := range []discoveryv1.AddressType{discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6} {
		slice := &discoveryv1.EndpointSlice{AddressType: family,
			Namespace: svc.Namespace, Name: svc.Name + "-" + strings.ToLower(string(family)), Annotations: map[string]string{gatewayAnnotation: gateway},
			Labels: map[string]string{discoveryv1.LabelServiceName: svc.Name, discoveryv1.LabelManagedBy: managedBy}}
		var ports []uint16
		for _, p := range svc.Spec.Ports {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: &p.Name, Protocol: &p.Protocol, Port: &p.TargetPort.IntVal})
			ports = append(ports, uint16(p.TargetPort.IntVal))
		}
		for _, n := range nodes {
			for _, a := range addressesOf(n, corev1.NodeInternalIP) {
				if a.Is4() == (family == discoveryv1.AddressTypeIPv4) {
					slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
						Addresses: []string{a.String()}, NodeName: &n.Name, Conditions: discoveryv1.EndpointConditions{Ready: new(serves(n, ports))},
					})
				}
			}
		}
		err = errors.Join(err, services.EnsureSlice(ctx, r.Client, r.Informers.EndpointSlices().Lister(), slice))
	}
	return err
}

func (r *reconciler) ownSlices() []*discoveryv1.EndpointSlice {
	return slices.DeleteFunc(list[discoveryv1.EndpointSlice](r.Informers.EndpointSlices().Informer()), func(s *discoveryv1.EndpointSlice) bool { return !isOwnSlice(s) })
}

func isOwnSlice(s *discoveryv1.EndpointSlice) bool {
	return s != nil && s.Labels[discoveryv1.LabelManagedBy] == managedBy
}

func (r *reconciler) sliceSource() reconcile.Source {
	return reconcile.Watch(r.Informers.EndpointSlices().Informer(), func(old, now *discoveryv1.EndpointSlice, enqueue func(string)) {
		if isOwnSlice(old) || isOwnSlice(now) {
			enqueue(key)
		}
	})
}

// publishedTargetPorts returns the ports of Gateways as an earlier leader has left them. It reads the slices, because tenants can change services.
func (r *reconciler) publishedTargetPorts() map[translate.GatewayPort]uint16 {
	ports := map[translate.GatewayPort]uint16{}
	for _, slice := range r.ownSlices() {
		for _, p := range slice.Ports {
			number, udp := strings.CutPrefix(ptr.Deref(p.Name, ""), udpPrefix)
			if public, err := strconv.ParseUint(strings.TrimPrefix(number, portPrefix), 10, 16); err == nil && slice.Annotations[gatewayAnnotation] != "" {
				ports[translate.GatewayPort{Namespace: slice.Namespace, Name: slice.Annotations[gatewayAnnotation], Port: int32(public), UDP: udp}] = uint16(ptr.Deref(p.Port, 0))
			}
		}
	}
	return ports
}
