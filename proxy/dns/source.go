package dns

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/internal/texts"
)

// Source provides the objects of the cluster's zone.
type Source interface {
	// Service returns a service, nil if it does not exist.
	Service(namespace, name string) *corev1.Service
	// Aliased returns the services that a namespace knows by a name which is not that of one of its own.
	Aliased(namespace, name string) []*corev1.Service
	// MemberAt returns the namespace of this node's pod with an address, if that is in a network; otherwise "".
	MemberAt(netip.Addr) string
	// Slices returns the service's endpoint slices.
	Slices(namespace, name string) []*discoveryv1.EndpointSlice
	// NamespaceExists reports whether a namespace exists.
	NamespaceExists(name string) bool
	// ServiceAt returns the service with a cluster IP, nil if there is none.
	ServiceAt(netip.Addr) *corev1.Service
	// SlicesAt returns the endpoint slices that contain an address.
	SlicesAt(netip.Addr) []*discoveryv1.EndpointSlice
	// NodeAddresses returns the internal addresses of a node, and NodeAt the name of a node with one, or "".
	NodeAddresses(name string) []netip.Addr
	NodeAt(netip.Addr) string
}

// The names of the indices that this package adds to the shared informers.
const (
	byAddress = "dns-address"
	byService = "dns-service"
	byAlias   = "dns-alias"
	byNetwork = "dns-network"
)

// informerSource is a Source that reads from the process's shared informers.
type informerSource struct {
	services, slices, namespaces, nodes, pods cache.Indexer
}

// NewSource returns a Source for a node that reads from the factory's informers. It must be called before the
// factory is started.
func NewSource(factory informers.Factory, node string) (Source, error) {
	services := factory.Services().Informer()
	slices := factory.EndpointSlices().Informer()
	namespaces := factory.Namespaces().Informer()
	if err := services.AddIndexers(cache.Indexers{byAddress: serviceAddresses, byAlias: aliasesOf}); err != nil {
		return nil, fmt.Errorf("index services for DNS: %w", err)
	}
	if err := slices.AddIndexers(cache.Indexers{byAddress: sliceAddresses, byService: sliceService}); err != nil {
		return nil, fmt.Errorf("index endpoint slices for DNS: %w", err)
	}
	if err := namespaces.AddIndexers(cache.Indexers{byNetwork: networksOf}); err != nil {
		return nil, fmt.Errorf("index namespaces for DNS: %w", err)
	}
	nodes := factory.Nodes().Informer()
	if err := nodes.AddIndexers(cache.Indexers{byAddress: func(o any) ([]string, error) { return texts.Of(nodeAddresses(o)), nil }}); err != nil {
		return nil, fmt.Errorf("index nodes for DNS: %w", err)
	}
	pods := factory.Pods().Informer()
	if err := pods.AddIndexers(cache.Indexers{byAddress: memberAddresses(node)}); err != nil {
		return nil, fmt.Errorf("index pods for DNS: %w", err)
	}
	return &informerSource{
		services: services.GetIndexer(), slices: slices.GetIndexer(), namespaces: namespaces.GetIndexer(), nodes: nodes.GetIndexer(), pods: pods.GetIndexer(),
	}, nil
}

// nodeAddresses returns a node's first internal address of each family.
func nodeAddresses(o any) (addrs []netip.Addr) {
	node, ok := o.(*corev1.Node)
	if !ok {
		return nil
	}
	for _, reported := range node.Status.Addresses {
		a, err := netip.ParseAddr(reported.Address)
		if reported.Type == corev1.NodeInternalIP && err == nil && a.IsGlobalUnicast() && (len(addrs) == 0 || len(addrs) == 1 && addrs[0].Is4() != a.Is4()) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

func serviceAddresses(o any) ([]string, error) {
	s, ok := o.(*corev1.Service)
	if !ok || isHeadless(s) {
		return nil, nil
	}
	return s.Spec.ClusterIPs, nil
}

// sliceAddresses indexes only endpoints that a PTR record can name; see KEP-752
// for slices.
func sliceAddresses(o any) ([]string, error) {
	s, ok := o.(*discoveryv1.EndpointSlice)
	if !ok {
		return nil, nil
	}
	addresses := sets.Set[string]{}
	for i := range s.Endpoints {
		if all := s.Endpoints[i].Addresses; len(all) > 0 {
			addresses.Insert(all[0])
		}
	}
	return addresses.UnsortedList(), nil
}

func sliceService(o any) ([]string, error) {
	s, ok := o.(*discoveryv1.EndpointSlice)
	if !ok || s.Labels[discoveryv1.LabelServiceName] == "" {
		return nil, nil
	}
	return []string{s.Namespace + "/" + s.Labels[discoveryv1.LabelServiceName]}, nil
}

func (i *informerSource) Service(namespace, name string) *corev1.Service {
	o, ok, err := i.services.GetByKey(namespace + "/" + name)
	if err != nil || !ok {
		return nil
	}
	return o.(*corev1.Service)
}

func (i *informerSource) Slices(namespace, name string) []*discoveryv1.EndpointSlice {
	return indexed[*discoveryv1.EndpointSlice](i.slices, byService, namespace+"/"+name)
}

func (i *informerSource) NamespaceExists(name string) bool {
	_, ok, err := i.namespaces.GetByKey(name)
	return err == nil && ok
}

func (i *informerSource) ServiceAt(a netip.Addr) *corev1.Service {
	for _, svc := range indexed[*corev1.Service](i.services, byAddress, a.String()) {
		return svc
	}
	return nil
}

func (i *informerSource) SlicesAt(a netip.Addr) []*discoveryv1.EndpointSlice {
	return indexed[*discoveryv1.EndpointSlice](i.slices, byAddress, a.String())
}

func (i *informerSource) NodeAddresses(name string) []netip.Addr {
	o, _, _ := i.nodes.GetByKey(name) // never fails
	return nodeAddresses(o)
}

func (i *informerSource) NodeAt(a netip.Addr) string {
	for _, node := range indexed[*corev1.Node](i.nodes, byAddress, a.String()) {
		return node.Name
	}
	return ""
}

func indexed[T any](indexer cache.Indexer, index, value string) []T {
	objects, err := indexer.ByIndex(index, value)
	if err != nil {
		return nil
	}
	list := make([]T, len(objects))
	for i, o := range objects {
		list[i] = o.(T)
	}
	return list
}
