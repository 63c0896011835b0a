package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/containeroptions"
)

// alias answers queries for NAME.NAMESPACE.svc where there is no such service. labels include the namespace.
func (z *zone) alias(name string, labels []string, qtype uint16) (a answer) {
	last := len(labels) - 1
	for _, svc := range z.source.Aliased(labels[last], strings.Join(labels[:last], ".")) {
		if svc.Spec.Type != corev1.ServiceTypeExternalName && len(a.records) < maxRecords {
			one := z.serviceAddresses(name, svc, qtype)
			a.exists, a.records = a.exists || one.exists, append(a.records, one.records...)
		}
	}
	return a
}

// Aliased prefers the namespace's own services, as Docker prefers a container's own networks.
func (i *informerSource) Aliased(namespace, name string) []*corev1.Service {
	if i.Service(namespace, name) != nil {
		return nil // also while it has no endpoints
	}
	found := indexed[*corev1.Service](i.services, byAlias, namespace+"/"+name)
	if len(found) > 0 {
		return found
	}
	own, _, _ := i.namespaces.GetByKey(namespace) // never fails
	networks, _ := networksOf(own)
	for _, network := range networks {
		for _, other := range indexed[*corev1.Namespace](i.namespaces, byNetwork, network) {
			for _, svc := range append(indexed[*corev1.Service](i.services, byAlias, other.Name+"/"+name), i.Service(other.Name, name)) {
				if svc != nil && svc.Labels[network] == "true" && !slices.Contains(found, svc) {
					found = append(found, svc)
				}
			}
		}
	}
	return found
}

func aliasesOf(o any) (keys []string, _ error) {
	if svc, ok := o.(*corev1.Service); ok && svc.Annotations[containeroptions.AliasesAnnotation] != "" {
		for _, name := range containeroptions.Aliases(svc.Annotations[containeroptions.AliasesAnnotation]) {
			keys = append(keys, svc.Namespace+"/"+name)
		}
	}
	return keys, nil
}

// networksOf returns the labels of a namespace's networks.
func networksOf(o any) (labels []string, _ error) {
	if namespace, ok := o.(*corev1.Namespace); ok {
		for key, value := range namespace.Labels {
			if value == "true" && strings.HasPrefix(key, containeroptions.NetworkPrefix) {
				labels = append(labels, key)
			}
		}
	}
	return labels, nil
}

// complete returns the name in the zone that a pod in a network means by one without dots, or "". nginx ignores the
// search path. Other names are left alone, so that an outdated address of a pod cannot divert public ones.
func (z *zone) complete(q query) string {
	if strings.Count(q.name, ".") != 1 || q.name == "." || q.qtype != dns.TypeA && q.qtype != dns.TypeAAAA {
		return ""
	}
	namespace := z.source.MemberAt(q.client)
	if namespace == "" {
		return ""
	}
	if name := q.name + namespace + ".svc." + z.origin; z.resolve(name, q.qtype).exists {
		return name
	}
	return ""
}

func (i *informerSource) MemberAt(a netip.Addr) string {
	if pods := indexed[*corev1.Pod](i.pods, byAddress, a.String()); len(pods) == 1 {
		return pods[0].Namespace
	}
	return ""
}

// memberAddresses only believes the node itself, since another one could claim any address for its pods.
func memberAddresses(node string) cache.IndexFunc {
	return func(o any) (addresses []string, _ error) {
		pod, ok := o.(*corev1.Pod)
		if !ok || pod.Spec.NodeName != node || pod.Spec.HostNetwork || !containeroptions.InNetwork(pod.Labels) ||
			pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			return nil, nil
		}
		for _, ip := range pod.Status.PodIPs {
			addresses = append(addresses, ip.IP)
		}
		return addresses, nil
	}
}
