package loadbalancer

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/proxy/service"
	"skiff/server/controllers/reconcile"
)

// The indexes of the shared informers. Those by port have keys like "80/TCP".
const (
	byBalancer = "load-balancer"
	byNodePort = "load-balancer-node-port"
	byHostPort = "load-balancer-host-port"
)

// everything is the controller's only key, because all services compete for the same addresses and
// ports. It is also the only key of the index byBalancer.
const everything = "all"

func (r *reconciler) addIndexes() error {
	return errors.Join(
		reconcile.AddIndex(r.services, byBalancer, balancerKeys),
		reconcile.AddIndex(r.services, byNodePort, nodePortsOf),
		reconcile.AddIndex(r.pods, byHostPort, hostPortsOf),
	)
}

// balancerKeys selects the services that have a load balancer, or had one of this controller.
func balancerKeys(svc *corev1.Service) []string {
	if svc != nil && (svc.Spec.Type == corev1.ServiceTypeLoadBalancer || service.SourceOf(svc) != "") {
		return []string{everything}
	}
	return nil
}

func nodePortsOf(svc *corev1.Service) (keys []string) {
	if svc == nil {
		return nil
	}
	for _, p := range svc.Spec.Ports {
		if p.NodePort != 0 {
			keys = append(keys, service.PortOf(p.Protocol, p.NodePort).String())
		}
	}
	if port := svc.Spec.HealthCheckNodePort; port != 0 {
		keys = append(keys, service.PortOf(corev1.ProtocolTCP, port).String())
	}
	return keys
}

func hostPortsOf(pod *corev1.Pod) (keys []string) {
	if pod == nil || pod.Spec.NodeName == "" || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return nil
	}
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			for _, p := range containers[i].Ports {
				if ip, _ := netip.ParseAddr(p.HostIP); p.HostPort != 0 && !ip.IsLoopback() {
					keys = append(keys, service.PortOf(p.Protocol, p.HostPort).String())
				}
			}
		}
	}
	return keys
}

// on returns a function for reconcile.Watch that triggers the controller if a change matters.
func on[T any](matters func(old, now *T) bool) func(old, now *T, enqueue func(string)) {
	return func(old, now *T, enqueue func(string)) {
		if matters(old, now) {
			enqueue(everything)
		}
	}
}

func serviceMatters(old, now *corev1.Service) bool {
	return balancerKeys(old) != nil || balancerKeys(now) != nil || !slices.Equal(nodePortsOf(old), nodePortsOf(now))
}

func podMatters(old, now *corev1.Pod) bool {
	ports := hostPortsOf(now)
	return !slices.Equal(hostPortsOf(old), ports) || len(ports) > 0 && !maps.Equal(old.Labels, now.Labels)
}

func nodeMatters(old, now *corev1.Node) bool {
	return old == nil || now == nil || isUsable(old) != isUsable(now) || !slices.Equal(old.Status.Addresses, now.Status.Addresses) ||
		old.Annotations[service.AnnotationPortsInUse] != now.Annotations[service.AnnotationPortsInUse]
}

func (r *reconciler) sliceMatters(old, now *discoveryv1.EndpointSlice) bool {
	return slices.ContainsFunc([]*discoveryv1.EndpointSlice{old, now}, func(slice *discoveryv1.EndpointSlice) bool {
		if slice == nil {
			return false
		}
		o, found, _ := r.services.GetIndexer().GetByKey(slice.Namespace + "/" + slice.Labels[discoveryv1.LabelServiceName]) // never fails
		return found && r.cfg.handles(o.(*corev1.Service)) && isLocal(o.(*corev1.Service))
	})
}
