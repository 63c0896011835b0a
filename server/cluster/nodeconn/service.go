package nodeconn

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/util/proxy"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/utils/ptr"
)

// ServiceDialer connects the API server to services, for webhooks and aggregated API servers. It
// connects to an endpoint directly, through the tunnel of its node, so the server need not be part
// of the pod network.
type ServiceDialer struct {
	Services  corelisters.ServiceLister
	Endpoints discoverylisters.EndpointSliceLister
	Pods      corelisters.PodLister
	Nodes     *Connector
}

// DialService implements webhook.Services.
func (s *ServiceDialer) DialService(ctx context.Context, namespace, name string, port int32) (net.Conn, error) {
	service, err := s.Services.Services(namespace).Get(name)
	if err != nil {
		return nil, err
	}
	if service.Spec.Type == corev1.ServiceTypeExternalName {
		return dialDirect(ctx, net.JoinHostPort(service.Spec.ExternalName, strconv.Itoa(int(port))))
	}
	i := slices.IndexFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == port })
	if i < 0 {
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("no service port %d found for service %q", port, name))
	}
	endpoints, err := s.Endpoints.EndpointSlices(namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: name}))
	if err != nil {
		return nil, fmt.Errorf("find the endpoints of service %s/%s: %w", namespace, name, err)
	}
	family := corev1.IPv4Protocol
	if f := service.Spec.IPFamilies; len(f) > 0 {
		family = f[0]
	}
	node := ""
	// RandomEndpoint returns the first endpoint that the function accepts, so node is its node.
	accept := func(e *discoveryv1.Endpoint) bool {
		node = ptr.Deref(e.NodeName, "")
		return true
	}
	address, err := proxy.RandomEndpoint(name, endpoints, service.Spec.Ports[i].Name, family, accept)
	if err != nil {
		address, err = proxy.RandomEndpoint(name, s.withCurrentReadiness(endpoints), service.Spec.Ports[i].Name, family, accept)
	}
	if err != nil {
		return nil, err
	}
	return s.Nodes.dialNetwork(ctx, node, address)
}

// withCurrentReadiness returns copies of slices in which the endpoints of ready pods are ready. After a reboot, the update of
// a webhook's own slice may be waiting for that webhook.
func (s *ServiceDialer) withCurrentReadiness(stale []*discoveryv1.EndpointSlice) (current []*discoveryv1.EndpointSlice) {
	isReady := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	for _, slice := range stale {
		slice = slice.DeepCopy()
		for i, e := range slice.Endpoints {
			if e.TargetRef == nil || len(e.Addresses) == 0 {
				continue
			}
			pod, err := s.Pods.Pods(slice.Namespace).Get(e.TargetRef.Name)
			if err == nil && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, isReady) &&
				slices.Contains(pod.Status.PodIPs, corev1.PodIP{IP: e.Addresses[0]}) {
				slice.Endpoints[i].Conditions = discoveryv1.EndpointConditions{Ready: new(true)}
			}
		}
		current = append(current, slice)
	}
	return current
}
