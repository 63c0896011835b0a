package translate

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/reconcile/controllertest"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// cluster is the input of a test.
type cluster struct {
	*testing.T
	Input
	secrets  map[string]*corev1.Secret
	services []*corev1.Service
	count    int
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, secrets: map[string]*corev1.Secret{}, Now: now, ReservedPorts: []int32{6443}}
	c.Objects = c
	c.IsInside = netip.MustParsePrefix("192.168.1.0/28").Contains
	c.ConfigMap, c.SystemCAs = func(string, string) *corev1.ConfigMap { return nil }, func() []byte { return nil }
	c.IsOpen, c.IsBalanced = func(port int32) bool { return port == 993 }, func(port int32) bool { return port == 5432 }
	c.add(`{kind: IngressClass, metadata: {name: skiff, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}, spec: {controller: skiff.io/ingress}}`)
	c.add(`{kind: GatewayClass, metadata: {name: skiff}, spec: {controllerName: skiff.io/gateway}}`)
	return c
}

// Service finds those that were added, and in each namespace web, with port 80, and external.
func (c *cluster) Service(namespace, name string) *corev1.Service {
	if i := slices.IndexFunc(c.services, func(s *corev1.Service) bool { return s.Namespace == namespace && s.Name == name }); i >= 0 {
		return c.services[i]
	}
	return map[string]*corev1.Service{
		"web":      {ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "http", Port: 80}}}},
		"external": {ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "nas.lan", Ports: []corev1.ServicePort{{Port: 80}}}},
	}[name]
}

func (c *cluster) Secret(namespace, name string) *corev1.Secret          { return c.secrets[namespace+"/"+name] }
func (*cluster) NamespaceLabels(string) map[string]string                { return map[string]string{} }
func (*cluster) Certificate(s *corev1.Secret) (*x509.Certificate, error) { return ParseCertificate(s) }

// Lookup knows a NAS, a node, a provider in the internet, and a name that leads to loopback.
func (*cluster) Lookup(name string) ([]netip.Addr, bool) {
	a, err := netip.ParseAddr(map[string]string{"nas.lan": "192.168.1.50", "login.home.test": "192.168.1.2", "sso.corp.test": "203.0.113.1", "evil.test": "127.0.0.1"}[name])
	if err != nil {
		return nil, true
	}
	return []netip.Addr{a}, true
}

func decode[T any, P interface {
	*T
	metav1.Object
}](c *cluster, manifest string, list []P) []P {
	o := P(new(T))
	if err := yaml.UnmarshalStrict([]byte(manifest), o); err != nil {
		c.Fatalf("%v in %s", err, manifest)
	}
	c.count++
	if !strings.Contains(manifest, "Class, metadata") {
		o.SetNamespace(cmp.Or(o.GetNamespace(), "shop"))
	}
	o.SetCreationTimestamp(metav1.NewTime(time.Unix(int64(c.count), 0)))
	return append(list, o)
}

// add adds an object that is newer than all others, by default in the namespace shop. WEB stands for a backend of an Ingress,
// and nginx/ and traefik/ for the prefixes of annotations.
func (c *cluster) add(manifest string) {
	manifest = strings.NewReplacer("WEB", "{service: {name: web, port: {number: 80}}}", "nginx/", annotationPrefix, "traefik/", traefikPrefix).Replace(manifest)
	var kind metav1.TypeMeta
	_ = yaml.Unmarshal([]byte(manifest), &kind) // decode reports errors
	switch kind.Kind {
	case "IngressClass":
		c.IngressClasses = decode[networkingv1.IngressClass](c, manifest, c.IngressClasses)
	case "GatewayClass":
		c.GatewayClasses = decode[gatewayv1.GatewayClass](c, manifest, c.GatewayClasses)
	case "Gateway":
		c.Gateways = decode[gatewayv1.Gateway](c, manifest, c.Gateways)
	case "HTTPRoute":
		c.HTTPRoutes = decode[gatewayv1.HTTPRoute](c, manifest, c.HTTPRoutes)
	case "TLSRoute":
		c.TLSRoutes = decode[gatewayv1.TLSRoute](c, manifest, c.TLSRoutes)
	case "TCPRoute":
		c.TCPRoutes = decode[gatewayv1.TCPRoute](c, manifest, c.TCPRoutes)
	case "UDPRoute":
		c.UDPRoutes = decode[gatewayv1.UDPRoute](c, manifest, c.UDPRoutes)
	case "ListenerSet":
		c.ListenerSets = decode[gatewayv1.ListenerSet](c, manifest, c.ListenerSets)
	case "ReferenceGrant":
		c.ReferenceGrants = decode[gatewayv1.ReferenceGrant](c, manifest, c.ReferenceGrants)
	case "Service":
		c.services = decode[corev1.Service](c, manifest, c.services)
	case "Secret":
		s := decode[corev1.Secret](c, manifest, nil)[0]
		c.secrets[s.Namespace+"/"+s.Name], s.Data = s, c.secretData(s.StringData)
	case "IngressRoute", "Middleware", "ServersTransport", "TLSOption", "TLSStore":
		c.Traefik, c.HasTraefik = append(c.Traefik, ReadTraefik(decode[unstructured.Unstructured](c, manifest, nil)[0])), true
	case "":
		c.Ingresses = decode[networkingv1.Ingress](c, manifest, c.Ingresses)
	default:
		c.Policies = append(c.Policies, ReadPolicy(decode[unstructured.Unstructured](c, manifest, nil)[0]))
	}
}

// secretData generates a certificate for the names in the key host, with the flaw that the key flaw names.
func (c *cluster) secretData(from map[string]string) map[string][]byte {
	if from["host"] == "" {
		return map[string][]byte{PasswordsKey: []byte(from[PasswordsKey])}
	}
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{DNSNames: strings.Fields(from["host"]), NotAfter: now.Add(time.Hour)}
	if from["flaw"] == "expired" {
		template.NotAfter = now
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		c.Fatal(err)
	}
	if from["flaw"] == "key" {
		key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	encoded, _ := keyutil.MarshalPrivateKeyToPEM(key)
	chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: encoded, ingressconfig.CAKey: chain, ingressconfig.CRLKey: []byte(from[ingressconfig.CRLKey])}
}

// TestScripts translates the objects in the comment of each archive, which are separated by empty lines, and compares the file output.
func TestScripts(t *testing.T) {
	controllertest.Each(t, "testdata", func(t *testing.T, ar *txtar.Archive) {
		c := newCluster(t)
		for manifest := range strings.SplitSeq(strings.TrimSpace(string(ar.Comment)), "\n\n") {
			c.add(manifest)
		}
		if err := controllertest.Compare(ar, "output", describe(Translate(c.Input))); err != nil {
			t.Error(err)
		}
	})
}

// describe has a line for each host, route, warning and false condition. It leaves out what most routes have.
func describe(out *Output) string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	names := []string{`"`, "", `{"namespace":"shop","service":"web","port":"http","weight":1}`, "WEB", `,"timeouts":{"response":60000000000}`, "",
		`,"error":{"status":503,"message":"upgrade this node"}`, ""}
	for name, s := range out.Copies {
		names = append(names, name, "secret "+s.Name)
	}
	for name, data := range out.Trust {
		certificates, _ := certutil.ParseCertsPEM(data[ingressconfig.CAKey])
		names = append(names, name, fmt.Sprint(convertAll(certificates, func(c *x509.Certificate) string { return c.DNSNames[0] })))
	}
	for host, r := range out.Automatic {
		names = append(names, ingressconfig.CertificateName(host), map[bool]string{true: "ACME", false: "own CA"}[r.Public])
	}
	compact := func(v any) string {
		data, _ := json.Marshal(v)
		return strings.ReplaceAll(strings.NewReplacer(names[2:]...).Replace(string(data)), names[0], names[1])
	}
	for _, namespace := range slices.Sorted(maps.Keys(out.Configs)) {
		for _, h := range out.Configs[namespace].Hosts {
			add("host %s", compact(h))
		}
		for _, r := range out.Configs[namespace].Routes {
			_, rest, _ := strings.Cut(compact(r), "matches:")
			add("%s %v %s", r.Source, r.Bindings, strings.TrimSuffix(rest, "}"))
		}
	}
	for _, w := range out.Warnings {
		add("%s/%s: %s: %s", w.Object.Namespace, w.Object.Name, w.Reason, w.Message)
	}
	problems := func(of string, conditions []metav1.Condition) {
		for _, c := range conditions {
			if c.Reason != c.Type {
				add("%s: %s=%s: %s: %s", of, c.Type, c.Status, c.Reason, c.Message)
			}
		}
	}
	for _, g := range out.Gateways {
		status := g.Status(nil, nil)
		problems(g.Object.Name, status.Conditions)
		for _, l := range status.Listeners {
			problems(g.Object.Name+"/"+string(l.Name), l.Conditions[:2])
		}
		for _, s := range g.ListenerSets {
			problems(s.Object.Name, s.Status(nil).Conditions)
		}
	}
	for _, p := range out.BackendPolicies {
		for _, a := range p.Status.Ancestors {
			problems(p.Object.Name+" for "+string(a.AncestorRef.Name), a.Conditions)
		}
	}
	for _, r := range out.Routes {
		for _, p := range r.Status.Parents {
			problems(r.GetName(), p.Conditions)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

func site(namespace, host string) string {
	return fmt.Sprintf("{metadata: {namespace: %s, name: %[2]s}, spec: {rules: [{host: %[2]s}], defaultBackend: WEB}}", namespace, host)
}

// TestOwnerStays checks that an older Ingress cannot be edited to take a host.
func TestOwnerStays(t *testing.T) {
	c := newCluster(t)
	c.add(site("thief", "thief.test"))
	c.add(site("shop", "shop.test"))
	c.Previous = Translate(c.Input).Allocations
	c.Ingresses[0].Spec.Rules[0].Host = "shop.test"
	if owner := Translate(c.Input).Owners["shop.test"].Namespace; owner != "shop" {
		t.Errorf("the owner is %q", owner)
	}
	c.Ingresses = c.Ingresses[:1]
	out := Translate(c.Input)
	if owner := out.Owners["shop.test"].Namespace; owner != "shop" || !out.Expiry.Equal(now.Add(time.Hour)) {
		t.Errorf("while the Ingress is replaced, it is %q until %v", owner, out.Expiry)
	}
	c.Previous, c.Now = out.Allocations, out.Expiry
	if owner := Translate(c.Input).Owners["shop.test"].Namespace; owner != "thief" {
		t.Errorf("after the owner has left, it is %q", owner)
	}
}

// TestForgedTargetPorts checks that a Gateway with its own address gets neither a shared port nor another one's.
func TestForgedTargetPorts(t *testing.T) {
	c := newCluster(t)
	c.LoadBalancers = true
	for _, name := range []string{"a", "b", "c"} {
		c.add("{kind: Gateway, metadata: {name: " + name + "}, spec: {gatewayClassName: skiff, listeners: [{name: l, protocol: HTTP, port: 80}]}}")
	}
	c.Previous.TargetPorts = map[GatewayPort]uint16{{"shop", "a", 80, false}: 10400, {"shop", "b", 80, false}: 10400, {"shop", "c", 80, false}: 80}
	if got, want := Translate(c.Input).TargetPorts, (map[GatewayPort]uint16{{"shop", "a", 80, false}: 10400, {"shop", "b", 80, false}: 10401, {"shop", "c", 80, false}: 10402}); !maps.Equal(got, want) {
		t.Errorf("the ports are %v", got)
	}
}

// TestLimits checks that the configuration of a namespace fits into a Secret, and that others are served.
func TestLimits(t *testing.T) {
	c := newCluster(t)
	for n := range 1200 {
		c.add(site("greedy", fmt.Sprintf("%s.n%d.test", strings.Repeat("a.", 115)+"a", n)))
	}
	c.add(site("shop", "shop.test"))
	out := Translate(c.Input)
	size := len(out.Configs["greedy"].Encode()[ingressconfig.ConfigKey])
	if size > corev1.MaxSecretSize || len(out.Configs["greedy"].Routes) == 0 || len(out.Configs["shop"].Routes) != 1 || out.Warnings[0].Reason != "LimitExceeded" {
		t.Errorf("%d bytes, %d and %d routes, first warning: %v", size, len(out.Configs["greedy"].Routes), len(out.Configs["shop"].Routes), out.Warnings[0])
	}
}

func TestTargetPorts(t *testing.T) {
	c := newCluster(t)
	c.LoadBalancers = true
	for i, name := range []string{"a", "b", "c"} {
		c.add("{kind: Gateway, metadata: {name: " + name + "}, spec: {gatewayClassName: skiff, listeners: [{name: l, protocol: HTTP, port: 80}]}}")
		c.Gateways = c.Gateways[max(0, i-1):]
		c.Previous = Translate(c.Input).Allocations
	}
	// c does not get the port of a, which has just been deleted.
	if want := map[GatewayPort]uint16{{"shop", "b", 80, false}: 10401, {"shop", "c", 80, false}: 10402}; !maps.Equal(c.Previous.TargetPorts, want) {
		t.Errorf("the ports are %v", c.Previous.TargetPorts)
	}
}
