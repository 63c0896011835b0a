package loadbalancer

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/proxy/service"
	"skiff/server/controllers/reconcile"
)

// hostPort is a port of a node.
type hostPort struct {
	node string
	port service.Port
}

// hostPorts says where pods have a service's ports as host ports, whose rules come first on the node. A value is true if
// connections arrive where the service would send them, as with the manifests of Contour.
type hostPorts map[hostPort]bool

func (r *reconciler) hostPorts(svc *corev1.Service) hostPorts {
	found := hostPorts{}
	for _, p := range svc.Spec.Ports {
		port := service.PortOf(p.Protocol, p.Port)
		for _, pod := range reconcile.ByIndex[corev1.Pod](r.pods, byHostPort, port.String()) {
			key := hostPort{pod.Spec.NodeName, port}
			if own, ok := found[key]; own || !ok {
				found[key] = leadsToTarget(pod, svc, p)
			}
		}
	}
	return found
}

// inUse reports whether a port of a node leads to something other than the service.
func (p hostPorts) inUse(h *host, port service.Port) bool {
	if own, ok := p[hostPort{h.name, port}]; ok {
		return !own // with hostNetwork, the program that listens is that pod
	}
	return slices.Contains(h.inUse, port)
}

// leadsToTarget reports whether a service selects a pod that has its port on all addresses of the node, for the same target.
func leadsToTarget(pod *corev1.Pod, svc *corev1.Service, p corev1.ServicePort) bool {
	if pod.Namespace != svc.Namespace || len(svc.Spec.Selector) == 0 || !labels.ValidatedSetSelector(svc.Spec.Selector).Matches(labels.Set(pod.Labels)) {
		return false
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, has := range c.Ports {
			if service.PortOf(has.Protocol, has.HostPort) == service.PortOf(p.Protocol, p.Port) && (has.HostIP == "" || has.HostIP == "0.0.0.0") {
				return has.ContainerPort == p.TargetPort.IntVal || has.Name != "" && has.Name == p.TargetPort.StrVal
			}
		}
	}
	return false
}
