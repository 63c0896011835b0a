// Package translate turns Ingresses, the objects of Gateway API and those of Traefik into the configuration of the ingress proxy, the
// objects' statuses, and warnings for their owners. It is a pure function of its input.
//
// Whatever is wrong with one object only affects that object. A route that cannot get the protection that it asks
// for responds with an error.
package translate

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
)

// The names by which classes choose the built-in proxy.
const (
	IngressController = ingressconfig.Controller
	GatewayController = "skiff.io/gateway"
)

// The ports of Ingresses.
const (
	HTTPPort  = 80
	HTTPSPort = 443
)

// Input has the cluster's objects, in any order. Translate does not change them.
type Input struct {
	Now            time.Time
	IngressClasses []*networkingv1.IngressClass
	Ingresses      []*networkingv1.Ingress

	GatewayClasses  []*gatewayv1.GatewayClass
	Gateways        []*gatewayv1.Gateway
	HTTPRoutes      []*gatewayv1.HTTPRoute
	GRPCRoutes      []*gatewayv1.GRPCRoute
	TLSRoutes       []*gatewayv1.TLSRoute
	TCPRoutes       []*gatewayv1.TCPRoute
	UDPRoutes       []*gatewayv1.UDPRoute
	ListenerSets    []*gatewayv1.ListenerSet
	ReferenceGrants []*gatewayv1.ReferenceGrant
	Policies        []*Policy
	Traefik         []*Traefik
	// HasTraefik means that Traefik's resources are defined.
	HasTraefik bool

	Objects Objects
	// ConfigMap is like the methods of Objects. It is only called for the CAs of Gateways and BackendTLSPolicies.
	ConfigMap func(namespace, name string) *corev1.ConfigMap
	// SystemCAs returns those of the server in PEM, or nil.
	SystemCAs func() []byte
	// Previous is that of the last Output.
	Previous Allocations
	// ReservedPorts are TCP ports of the nodes that Gateways cannot use.
	ReservedPorts []int32
	// IsOpen reports whether the proxy has a TCP port of the nodes already, and IsBalanced whether a load balancer has it.
	IsOpen, IsBalanced func(port int32) bool
	// IsInside reports whether an address is one of a node, a pod or a service.
	IsInside func(netip.Addr) bool
	// ACMELacksWildcards means that a host gets a better certificate from Skiff than its wildcard.
	ACMELacksWildcards bool
	// HasTrustedProxies means that the servers have the setting.
	HasTrustedProxies bool
	// LoadBalancers gives each Gateway its own address. Otherwise, only those that ask for one do not share the nodes' addresses.
	LoadBalancers bool
}

// Objects finds the objects that others refer to. It returns nil for missing ones.
type Objects interface {
	Service(namespace, name string) *corev1.Service
	Secret(namespace, name string) *corev1.Secret
	NamespaceLabels(name string) map[string]string
	// Lookup returns the sorted addresses of a name outside of the cluster. done is false until there has been an answer.
	Lookup(name string) (addresses []netip.Addr, done bool)
	// Certificate returns the result of ParseCertificate.
	Certificate(*corev1.Secret) (*x509.Certificate, error)
}

// Allocations are the decisions that must not change from one translation to the next.
type Allocations struct {
	// Owners has the owner of each host name.
	Owners map[string]grant.Owner
	// TargetPorts has the ports of the nodes to which load balancers forward.
	TargetPorts map[GatewayPort]uint16
	// checkedBundles has what is wrong with each bundle, so that it is only parsed once.
	checkedBundles map[string]error
}

// GatewayPort is a port of a Gateway.
type GatewayPort struct {
	Namespace, Name string
	Port            int32
	UDP             bool
}

// Output is the result of Translate.
type Output struct {
	Allocations
	Ports map[uint16]ingressconfig.Port
	// Configs has the routes and hosts by namespace.
	Configs map[string]*ingressconfig.Config
	// Copies has the users' certificates, by the names that Configs have for them.
	Copies map[string]*corev1.Secret
	// Trust has the data of the Secrets with CAs, by their names.
	Trust map[string]map[string][]byte
	// Automatic has the certificates that Skiff has to provide, by host name.
	Automatic map[string]CertificateRequest

	// Ingresses are those of the built-in proxy.
	Ingresses     []*networkingv1.Ingress
	ClassOf       map[*networkingv1.Ingress]*IngressClass
	IngressRoutes []grant.Object
	// OwnAddresses are the classes that need a load balancer. SharesPorts means that any other has routes.
	OwnAddresses []*IngressClass
	SharesPorts  bool
	// Classes, Gateways and Routes have the wanted statuses.
	Classes  []Class
	Gateways []*Gateway
	Routes   []*Route
	// BackendPolicies are all BackendTLSPolicies.
	BackendPolicies []*BackendPolicy

	Warnings []Warning
	// Expiry is when the next certificate of a user expires or a host name becomes free, or zero.
	Expiry time.Time
}

// CertificateRequest asks for a certificate.
type CertificateRequest struct {
	// Object gets the events.
	Object corev1.ObjectReference
	// Public allows ACME.
	Public bool
}

// NotAccepted is the reason of the warnings that repeat a false condition.
const NotAccepted = "NotAccepted"

// Warning is for an event.
type Warning struct {
	Object          corev1.ObjectReference
	Reason, Message string
}

// translator has the state of one translation.
type translator struct {
	Input
	out *Output
	// parents has the Gateways and ListenerSets.
	parents map[ingressconfig.Source]routeParent
	// grants are by namespace. The index is made when it is first needed.
	grants map[string][]gatewayv1.ReferenceGrantSpec
	// usage is by namespace.
	usage        map[string]*usage
	hosts        *grant.Hosts
	refusedHosts map[hostUse]hostRefusal
	// noTargetPorts means that a search for a free one has failed.
	noTargetPorts bool
	// leaves has the usable certificates.
	leaves map[*corev1.Secret]*x509.Certificate
	// paths and streams have the source that has got each of them.
	paths   map[hostPath]ingressconfig.Source
	streams map[ingressconfig.Binding]ingressconfig.Source

	ingressClasses map[string]*IngressClass
	externals      externals
	// offers and defaultOptions are indexes that are made when they are first needed.
	offers         map[offer]*userCertificate
	defaultOptions map[string]*Traefik

	traefik       map[traefikKey]*Traefik
	ingressRoutes []*ingressRoute
	middlewares   map[*Traefik]*middleware
	// authTargets has the filters whose backend is not known yet, and users the objects that may have such.
	authTargets map[*ingressconfig.ForwardAuth]authTarget
	users       map[ingressconfig.Source]object

	policies map[policyKey][]attachedPolicy
	// checked has the results of check, and closedHosts the reasons for closeHosts.
	checked     map[section]error
	closedHosts map[usedBinding]error

	bundles map[ingressconfig.Source]bundleResult
	// clientAuths has the first one of each host, by the value of Host.Protects.
	clientAuths     map[usedBinding]*ingressconfig.ClientAuth
	backendPolicies map[servicePort]*BackendPolicy
	// serviceUsers has the Gateways that lead to each service.
	serviceUsers map[types.NamespacedName][]*Gateway
}

// Translate returns the configuration for the objects.
func Translate(in Input) *Output {
	t := &translator{
		Input: in, usage: map[string]*usage{}, refusedHosts: map[hostUse]hostRefusal{}, leaves: map[*corev1.Secret]*x509.Certificate{},
		paths: map[hostPath]ingressconfig.Source{}, streams: map[ingressconfig.Binding]ingressconfig.Source{},
		policies: map[policyKey][]attachedPolicy{}, checked: map[section]error{}, closedHosts: map[usedBinding]error{},
		middlewares: map[*Traefik]*middleware{}, authTargets: map[*ingressconfig.ForwardAuth]authTarget{}, users: map[ingressconfig.Source]object{},
		parents: map[ingressconfig.Source]routeParent{}, bundles: map[ingressconfig.Source]bundleResult{}, clientAuths: map[usedBinding]*ingressconfig.ClientAuth{},
		backendPolicies: map[servicePort]*BackendPolicy{}, serviceUsers: map[types.NamespacedName][]*Gateway{},
		out: &Output{
			TargetPorts: map[GatewayPort]uint16{}, checkedBundles: map[string]error{},
			Trust: map[string]map[string][]byte{},
			Ports: map[uint16]ingressconfig.Port{}, Configs: map[string]*ingressconfig.Config{},
			Copies: map[string]*corev1.Secret{}, Automatic: map[string]CertificateRequest{}, ClassOf: map[*networkingv1.Ingress]*IngressClass{},
		},
	}
	t.indexPolicies()
	t.indexTraefik()
	t.acceptIngressClasses()
	t.indexBackendPolicies()
	t.selectIngresses()
	t.selectIngressRoutes()
	t.acceptGateways()
	t.readExternals()
	t.acceptListenerSets()
	t.attachRoutes()
	t.assignHosts()
	for _, ing := range t.out.Ingresses {
		t.addIngress(ing)
	}
	for _, r := range t.ingressRoutes {
		t.addIngressRoute(r)
	}
	for _, r := range t.out.Routes {
		t.addRoute(r)
	}
	for _, g := range t.out.Gateways {
		t.addGateway(g)
	}
	for _, p := range t.out.BackendPolicies {
		t.finishBackendPolicy(p)
	}
	t.closeHosts()
	t.resolveAuthTargets()
	t.warnOfLostHosts()
	t.guardOldNodes()
	return t.out
}

// expireAt asks for another translation at a time, unless that is zero.
func (t *translator) expireAt(when time.Time) {
	if !when.IsZero() && (t.out.Expiry.IsZero() || when.Before(t.out.Expiry)) {
		t.out.Expiry = when
	}
}

// oldestFirst returns a sorted copy. In conflicts, the oldest object wins.
func oldestFirst[T metav1.Object](objects []T) []T {
	return slices.SortedFunc(slices.Values(objects), func(a, b T) int { return compareAge(a, b) })
}

func compareAge(a, b metav1.Object) int {
	return cmp.Or(
		a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
		strings.Compare(a.GetNamespace(), b.GetNamespace()), strings.Compare(a.GetName(), b.GetName()),
	)
}

// object is an Ingress, a Gateway, a route, or something that they use.
type object struct {
	metav1.Object
	apiVersion, kind string
}

func (o object) source() ingressconfig.Source {
	return ingressconfig.Source{Kind: o.kind, Namespace: o.GetNamespace(), Name: o.GetName()}
}

func (o object) reference() corev1.ObjectReference {
	return corev1.ObjectReference{APIVersion: o.apiVersion, Kind: o.kind, Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID()}
}

const (
	// maxWarnings limits the warnings for an object, which can have thousands of rules.
	maxWarnings = 10
	maxMessage  = 1000
)

// warn adds a warning, unless the object has it.
func (t *translator) warn(o object, reason, format string, args ...any) {
	w := Warning{o.reference(), reason, truncate(fmt.Sprintf(format, args...))}
	own := t.out.Warnings[max(0, len(t.out.Warnings)-maxWarnings):]
	if !slices.Contains(own, w) && (len(own) < maxWarnings || own[0].Object != w.Object) {
		t.out.Warnings = append(t.out.Warnings, w)
	}
}

// warnOf reports a problem, unless it is nil, of an object whose conditions skiff status does not read.
func (t *translator) warnOf(o object, p *Problem) {
	if p != nil {
		t.warn(o, NotAccepted, "%s", p.Message)
	}
}

func truncate(message string) string {
	if len(message) > maxMessage {
		return strings.ToValidUTF8(message[:maxMessage], "") + "..."
	}
	return message
}

func (t *translator) config(namespace string) *ingressconfig.Config {
	if t.out.Configs[namespace] == nil {
		t.out.Configs[namespace] = &ingressconfig.Config{}
	}
	return t.out.Configs[namespace]
}
