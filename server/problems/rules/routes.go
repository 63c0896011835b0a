package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/ingressconfig"
	"skiff/internal/protocol/networkpolicy"
)

// routeProblems has a problem for each warning of the ingress controller by which requests fail. The cause follows the object's name.
var routeProblems = map[string]health.Problem{
	"UnknownClass":       critical.Problem("IngressClassMissing", " is not served, because its IngressClass does not exist", "create it with the controller skiff.io/ingress, or install its own controller; the class skiff serves everyone who reaches the nodes"),
	"BackendNotFound":    critical.Problem("RouteBackendMissing", " leads to a Service or port that does not exist", "create it, or correct its name"),
	"BackendNotAllowed":  critical.Problem("RouteBackendNotAllowed", " leads to a backend that nobody has allowed for it", ""),
	"Unprotected":        critical.Problem("RouteClosed", " is closed, because Skiff cannot enforce a protection that it asks for", ""),
	"HostConflict":       critical.Problem("RouteConflict", " has a host that belongs to another namespace", "if both are meant to have it, list this namespace in the annotation skiff.io/allowed-namespaces of the other route"),
	"PathConflict":       warning.Problem("RouteConflict", " has a path that belongs to another route", ""),
	"InvalidPath":        critical.Problem("RouteInvalid", " has an invalid path", ""),
	"UnsupportedValue":   critical.Problem("RouteInvalid", " has a value that is not supported", ""),
	"NotAccepted":        critical.Problem("RouteInvalid", " is not accepted, or refers to something that it cannot use", ""),
	"LimitExceeded":      critical.Problem("RouteInvalid", " exceeds a limit of its namespace", ""),
	"PortUnavailable":    critical.Problem("IngressPortInUse", " is not served on a node, because the proxy cannot listen there", "stop the program that uses the port"),
	"CertificateExpired": critical.Problem("RouteCertificateInvalid", " has an expired certificate", "renew the one in its Secret"),
	"InvalidCertificate": warning.Problem("RouteCertificateInvalid", " cannot use the certificate in its Secret", ""),
	"CertificateFailed":  warning.Problem("ACMEFailing", " gets no certificate from ACME", "check that its host resolves to the cluster, and that port 80 or 443 is open to the internet"),
}

// routes finds Ingresses, Gateways and HTTPRoutes whose requests fail.
func routes(c *Cluster) {
	for _, e := range c.RouteWarnings {
		o := e.InvolvedObject
		p, matters := routeProblems[e.Reason]
		ing := get(c.Ingresses, o.Namespace, o.Name)
		// Some controllers work without a class, and show that by an address.
		if !matters || e.Reason == "UnknownClass" && o.Kind == "Ingress" && (ing == nil || len(ing.Status.LoadBalancer.Ingress) > 0) {
			continue
		}
		f := c.reportRoute(health.Object{APIVersion: o.APIVersion, Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}, p.Quoting(e.Message))
		if f.Expected = e.Reason == "InvalidCertificate"; ing != nil && o.Kind == "Ingress" { // cert-manager may be at work
			for _, b := range concerned(backendsOf(ing), e.Message) {
				f.affecting(c.selected(b.service)...)
			}
		}
	}
	abandonedClasses(c)
	shadowedPorts(c)
	used := map[health.Object]bool{}
	for _, ing := range c.Ingresses {
		for _, b := range backendsOf(ing) {
			used[b.service] = true
		}
	}
	for _, o := range slices.Concat(c.Gateways, c.Routes) {
		checkAccepted(c, o)
		for _, service := range o.backends() {
			used[service] = used[service] || service.Namespace == o.Metadata.Namespace
		}
	}
	for _, s := range c.Services {
		switch ref := workload.Ref(s); {
		case !used[ref] && s.Spec.Type != corev1.ServiceTypeLoadBalancer && s.Spec.Type != corev1.ServiceTypeNodePort, !c.olderThan(moment, s.CreationTimestamp):
		case !c.isServed(ref) && selectsNothing(c, s):
			c.report(ref, metav1.Time{}, critical.Problem("ServiceWithoutPods", ref.String()+" selects no pods, so requests to it fail", "compare its selector with the labels of the pods"))
		case lacksAllPorts(s, c.selected(ref)):
			c.report(ref, metav1.Time{}, critical.Problem("ServicePortUnknown", ref.String()+" has the targetPort "+s.Spec.Ports[0].TargetPort.StrVal+", but no container has a port of that name",
				"correct one of the names")).affecting(c.selected(ref)...)
		}
	}
}

// abandonedClasses finds the classes that Traefik or ingress-nginx have left behind, or that were copied without them. They keep the
// built-in proxy from standing in. An Ingress with an address is served from somewhere.
func abandonedClasses(c *Cluster) {
	for _, class := range c.IngressClasses {
		isWaiting := func(ing *networkingv1.Ingress) bool {
			return ptr.Deref(ing.Spec.IngressClassName, "") == class.Name && len(ing.Status.LoadBalancer.Ingress) == 0
		}
		if ingressconfig.IsUsualController(class.Spec.Controller) && c.olderThan(moment, class.CreationTimestamp) && slices.ContainsFunc(c.Ingresses, isWaiting) &&
			!slices.ContainsFunc(c.Pods, func(p *corev1.Pod) bool { return networkpolicy.IsIngressController(p.Labels) }) {
			ref := health.Object{APIVersion: networkingv1.SchemeGroupVersion.String(), Kind: "IngressClass", Name: class.Name}
			c.report(ref, metav1.Time{}, critical.Problem("IngressControllerMissing", ref.String()+" leaves its Ingresses to "+class.Spec.Controller+", which has no pods",
				"install that controller, or create the class again with the controller skiff.io/ingress"))
		}
	}
}

// shadowedPorts finds pods whose host ports take the requests for the built-in proxy, which listens all the same.
func shadowedPorts(c *Cluster) {
	proxy := get(c.Services, ingressconfig.Namespace, ingressconfig.ServiceName)
	if proxy == nil {
		return
	}
	served := map[string]bool{}
	for _, ing := range c.Ingresses {
		for _, at := range ing.Status.LoadBalancer.Ingress {
			served[at.IP] = true
		}
	}
	for _, p := range c.Pods {
		if p.Status.Phase != corev1.PodRunning || p.Spec.HostNetwork || !served[p.Status.HostIP] || networkpolicy.IsIngressController(p.Labels) {
			continue
		}
		shadows := func(port corev1.ContainerPort) bool {
			return slices.Contains([]string{"", "0.0.0.0", p.Status.HostIP}, port.HostIP) &&
				slices.ContainsFunc(proxy.Spec.Ports, func(own corev1.ServicePort) bool { return own.Port == port.HostPort && own.Protocol == port.Protocol })
		}
		for i := range p.Spec.Containers {
			if port := first(p.Spec.Containers[i].Ports, shadows).HostPort; port != 0 {
				ref := workload.Ref(p)
				c.report(ref, metav1.Time{}, critical.Problem("IngressPortInUse", fmt.Sprintf("%s has the host port %d on %s, and so gets the requests for Ingresses there", ref, port, p.Spec.NodeName),
					"publish another port, and give the application an Ingress"))
				break
			}
		}
	}
}

// lacksAllPorts is false if only some do not exist, because charts name optional ones.
func lacksAllPorts(s *corev1.Service, pods []*pod) bool {
	if len(pods) == 0 || len(s.Spec.Selector) == 0 || len(s.Spec.Ports) == 0 || slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return p.TargetPort.StrVal == "" }) {
		return false
	}
	names := map[string]bool{}
	for _, p := range pods[:min(len(pods), maxObjects)] {
		for _, container := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			for _, port := range container.Ports {
				names[port.Name] = true
			}
		}
	}
	return !slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return names[p.TargetPort.StrVal] })
}

func (c *Cluster) reportRoute(ref health.Object, p health.Problem) *finding {
	p.Cause, p.Advice = ref.String()+p.Cause, cmp.Or(p.Advice, describe(ref))
	return c.report(ref, metav1.Time{}, p).breaking(ref)
}

func checkAccepted(c *Cluster, o *Custom) {
	conditions := slices.Clone(o.Status.Conditions)
	for _, parent := range o.Status.Parents {
		conditions = append(conditions, parent.Conditions...)
	}
	if why := first(conditions, func(c metav1.Condition) bool {
		return c.Status == metav1.ConditionFalse && (c.Type == "Accepted" || c.Type == "ResolvedRefs")
	}); why.Type != "" {
		f := c.reportRoute(o.ref(), critical.Problem("RouteInvalid", " is not accepted, or refers to something that it cannot use", "").Quoting(why.Message)).needing(o.ref())
		var own []backend
		for _, service := range o.backends() {
			if service.Namespace == o.Metadata.Namespace {
				own = append(own, backend{service: service})
			}
		}
		for _, b := range concerned(own, why.Message) {
			f.affecting(c.selected(b.service)...)
		}
	}
}

// concerned returns the backends whose Service or host a message names, or all if it names none. One Ingress often has all applications.
func concerned(all []backend, message string) []backend {
	words := strings.FieldsFunc(message, func(r rune) bool { return strings.ContainsRune(` ",:;`, r) })
	named := slices.DeleteFunc(slices.Clone(all), func(b backend) bool {
		return !slices.Contains(words, b.service.Namespace+"/"+b.service.Name) && !slices.Contains(words, b.host)
	})
	if len(named) == 0 {
		return all
	}
	return named
}

// selectsNothing is false for the Service of a workload that is scaled to zero.
func selectsNothing(c *Cluster, s *corev1.Service) bool {
	return len(s.Spec.Selector) > 0 && len(c.selected(workload.Ref(s))) == 0 &&
		!slices.ContainsFunc(c.Deployments, func(o *appsv1.Deployment) bool {
			return o.Namespace == s.Namespace && selects(s, o.Spec.Template.Labels)
		}) &&
		!slices.ContainsFunc(c.StatefulSets, func(o *appsv1.StatefulSet) bool {
			return o.Namespace == s.Namespace && selects(s, o.Spec.Template.Labels)
		}) &&
		!slices.ContainsFunc(c.DaemonSets, func(o *appsv1.DaemonSet) bool {
			return o.Namespace == s.Namespace && selects(s, o.Spec.Template.Labels)
		})
}

type backend struct {
	service    health.Object
	host, path string
}

// backendsOf returns the first backends of an Ingress.
func backendsOf(ing *networkingv1.Ingress) (list []backend) {
	add := func(b *networkingv1.IngressBackend, host, path string) {
		if b != nil && b.Service != nil {
			list = addPart(list, backend{health.Core("Service", ing.Namespace, b.Service.Name), host, path})
		}
	}
	for _, r := range ing.Spec.Rules {
		for _, p := range ptr.Deref(r.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			add(&p.Backend, r.Host, p.Path)
		}
	}
	add(ing.Spec.DefaultBackend, "", "/")
	return list
}

// backends returns the first Services of an HTTPRoute.
func (o *Custom) backends() (list []health.Object) {
	for _, r := range o.Spec.Rules {
		for _, b := range r.BackendRefs {
			list = addPart(list, health.Core("Service", cmp.Or(b.Namespace, o.Metadata.Namespace), b.Name))
		}
	}
	return list
}
