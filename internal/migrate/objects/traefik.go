package objects

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
)

const (
	// traefik is the name of the HelmChart of k3s, of its release, and of most of the release's objects.
	traefik      = "traefik"
	gatewayGroup = "gateway.networking.k8s.io"
)

// isTraefiks reports whether an object runs the Traefik of k3s. The other objects of its release come: classes,
// definitions, its volume, and those that the user has added through its values.
func isTraefiks(e *entry) bool {
	if e.Is(chartConfigs) {
		return e.Namespace == metav1.NamespaceSystem && (e.Name == traefik || e.Name == traefik+"-crd")
	}
	inRelease := e.meta.Annotations["meta.helm.sh/release-name"] == traefik && e.meta.Annotations["meta.helm.sh/release-namespace"] == metav1.NamespaceSystem
	// Earlier charts make the dashboard's route in a hook, which is not annotated.
	isDashboard := e.Resource == "ingressroutes" && e.Namespace == metav1.NamespaceSystem && e.Name == "traefik-dashboard"
	configures := slices.Contains([]string{"IngressClass", "GatewayClass", "Gateway", "TLSStore", "TLSOption"}, e.Kind)
	return (inRelease || isDashboard) && e.meta.Labels["app.kubernetes.io/name"] == traefik && !configures
}

// arguments are those of Traefik, with names in lower case and without dashes. They are what the values of its
// chart amount to, in any version.
type arguments map[string]string

// find returns the values of the arguments that begin and end like this, sorted by name.
func (a arguments) find(prefix, suffix string) (values []string) {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix) && a[name] != "false" {
			values = append(values, a[name])
		}
	}
	return values
}

func (a arguments) has(prefix, suffix string) bool { return len(a.find(prefix, suffix)) > 0 }

func (d *decider) traefikArguments() arguments {
	found := arguments{}
	for _, resource := range []string{"deployments.apps", "daemonsets.apps"} {
		var workload appsv1.Deployment // the template is at the same place in both
		e := d.find(resource, metav1.NamespaceSystem, traefik)
		if e == nil || e.Into(&workload) != nil {
			continue
		}
		for _, c := range workload.Spec.Template.Spec.Containers {
			for _, arg := range c.Args {
				name, value, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
				found[strings.ToLower(name)] = value
			}
		}
	}
	return found
}

// decideTraefik decides whether the built-in proxy takes the place of the Traefik of k3s. It does unless that would
// open or break routes.
func (d *decider) decideTraefik() {
	chart := d.find(charts, metav1.NamespaceSystem, traefik)
	if d.manifestOf(chart) == "" {
		return
	}
	args := d.traefikArguments()
	if lacks := d.proxyLacks(args); len(lacks) > 0 {
		d.keepsTraefik = true
		d.ask(chart.Ref, "disable", "ingress")
		d.warn(chart.Ref, "Traefik comes along, and Skiff's own proxy is turned off, because it lacks: %s", strings.Join(lacks, "; "))
		return
	}
	d.replacesTraefik = true
	from := chart
	if config := d.find(chartConfigs, metav1.NamespaceSystem, traefik); config != nil {
		from, config.why = config, "of its values, only ACME and trusted proxies become settings"
	}
	if emails := args.find("certificatesresolvers.", ".acme.email"); len(emails) > 0 {
		d.ask(from.Ref, "acme-email", emails[0])
		from.why += "; Skiff orders the certificates anew"
	}
	if servers := args.find("certificatesresolvers.", ".acme.caserver"); len(servers) == 1 && len(args.find("certificatesresolvers.", ".acme.email")) == 1 {
		d.ask(from.Ref, "acme-server", servers[0])
	}
	for _, list := range args.find("entrypoints.web", ".trustedips") {
		for r := range strings.SplitSeq(list, ",") {
			d.ask(from.Ref, "ingress-trusted-proxies", asRange(strings.TrimSpace(r)))
		}
	}
	if args.has("entrypoints.web.http.redirections.", "") {
		from.why += "; only hosts with TLS in their Ingress or route are redirected to HTTPS"
	}
	from.why = strings.TrimPrefix(from.why, "; ")
	d.forwardTraefiksName()
}

// asRange returns a range as it is, and an address as a range.
func asRange(s string) string {
	switch {
	case strings.Contains(s, "/"):
		return s
	case strings.Contains(s, ":"):
		return s + "/128"
	}
	return s + "/32"
}

// proxyLacks returns what Traefik does here and the built-in proxy does not.
func (d *decider) proxyLacks(args arguments) (lacks []string) {
	lack := func(is bool, what string) {
		if is && !slices.Contains(lacks, what) {
			lacks = append(lacks, what)
		}
	}
	lack(args.has("entrypoints.", ".http.middlewares"), "middlewares on entry points")
	lack(args.has("entrypoints.", ".http.tls.options"), "TLS options on entry points")
	lack(args.has("experimental.plugins.", "") || args.has("experimental.localplugins.", ""), "plugins")
	lack(args.has("providers.file.", ""), "the file provider")
	lack(args.has("certificatesresolvers.", ".dnschallenge.provider"), "providers for ACME's DNS challenge")
	for _, e := range d.entries {
		switch {
		case slices.Contains(grant.TraefikGroups, e.Group):
			lack(slices.Contains([]string{"IngressRouteTCP", "IngressRouteUDP", "TraefikService"}, e.Kind), e.Kind+"s")
		case e.Is("ingresses.networking.k8s.io") && args.has("entrypoints.", ".http.tls.certresolver"):
			lack(len(items(e.Unstructured().Object, "spec", "tls")) == 0, "ACME for Ingresses without spec.tls")
		}
	}
	var service corev1.Service
	e := d.find("services", metav1.NamespaceSystem, traefik)
	if e == nil || e.Into(&service) != nil {
		return lacks
	}
	for _, p := range service.Spec.Ports {
		lack(p.Port != 80 && p.Port != 443 && p.Name != traefik && p.Name != "metrics", fmt.Sprintf("an entry point on port %d", p.Port))
	}
	lack(service.Spec.Type == corev1.ServiceTypeNodePort, "its node ports")
	lack(service.Spec.Type == corev1.ServiceTypeClusterIP, "a way to stay off ports 80 and 443 of the nodes")
	lack(len(service.Spec.LoadBalancerSourceRanges) > 0, "the source ranges of its Service")
	lack(len(service.Spec.ExternalIPs) > 0, "the external IPs of its Service")
	if addresses := service.Status.LoadBalancer.Ingress; len(addresses) > 0 && !d.isBalancedByK3s(e) {
		lack(!slices.ContainsFunc(d.nodes, func(n *corev1.Node) bool {
			return slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Address == addresses[0].IP })
		}), "its address "+addresses[0].IP+addresses[0].Hostname)
	}
	return lacks
}

// forwardTraefiksName lets the name of Traefik's Service lead to the built-in proxy. Tunnels and rewrites in DNS use it.
func (d *decider) forwardTraefiksName() {
	e := d.find("services", metav1.NamespaceSystem, traefik)
	if e == nil {
		return
	}
	e.why = "its name now leads to " + ingressconfig.ServiceName + ", which has another cluster IP and other node ports"
	d.Objects = append(d.Objects, New(&unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Service", "metadata": map[string]any{"namespace": e.Namespace, "name": e.Name},
		"spec": map[string]any{
			"type": string(corev1.ServiceTypeExternalName), "externalName": ingressconfig.ServiceName + "." + ingressconfig.Namespace + ".svc." + d.ClusterDomain,
		},
	}}, e.Resource))
}

// entryPoints has the public port for those of Traefik's container, which the listeners of its Gateways name.
var entryPoints = map[int64]int64{8000: 80, 8443: 443}

const traefikGateways = "traefik.io/gateway-controller"

// changeClass gives Traefik's classes and Gateways to the built-in proxy, unless the user has installed another Traefik.
func (d *decider) changeClass(e *entry, u *unstructured.Unstructured) {
	if !d.replacesTraefik {
		return
	}
	isOurs := func(class *entry) bool {
		return class != nil && (d.isReleased(class) || class.meta.Annotations["meta.helm.sh/release-name"] == "" && !d.runsOtherTraefik())
	}
	switch class := d.find("gatewayclasses."+gatewayGroup, "", text(u.Object, "spec", "gatewayClassName")); {
	case e.Group == networkingv1.GroupName && text(u.Object, "spec", "controller") == "traefik.io/ingress-controller" && isOurs(e):
		set(u, ingressconfig.Controller, "spec", "controller")
	case text(u.Object, "spec", "controllerName") == traefikGateways && isOurs(e):
		set(u, "skiff.io/gateway", "spec", "controllerName")
		delete(u.Object, "status")
	case isOurs(class) && text(class.Unstructured().Object, "spec", "controllerName") == traefikGateways:
		for _, listener := range items(u.Object, "spec", "listeners") {
			if port, _ := listener["port"].(int64); entryPoints[port] != 0 {
				listener["port"] = entryPoints[port]
				d.warn(e.Ref, "its port %d becomes %d, on which clients reach it; change that in your manifests too", port, entryPoints[port])
			}
		}
		delete(u.Object, "status")
	}
}

func (d *decider) runsOtherTraefik() bool {
	return slices.ContainsFunc(d.pods, func(p *corev1.Pod) bool {
		return p.Labels["app.kubernetes.io/name"] == traefik && d.byUID[p.UID].comes()
	})
}
