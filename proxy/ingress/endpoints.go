package ingress

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"skiff/internal/ingressconfig"
)

// pickBackend returns a random backend by weight, nil if none has any.
func pickBackend(backends []ingressconfig.Backend) *ingressconfig.Backend {
	var total int64
	for i := range backends {
		total += int64(backends[i].Weight)
	}
	if total <= 0 {
		return nil
	}
	i, n := 0, rand.N(total)
	for ; n >= int64(backends[i].Weight); i++ {
		n -= int64(backends[i].Weight)
	}
	return &backends[i]
}

type serviceKey struct{ namespace, name string }

func serviceOf(slice *discoveryv1.EndpointSlice) serviceKey {
	return serviceKey{slice.Namespace, slice.Labels[discoveryv1.LabelServiceName]}
}

func (k serviceKey) String() string { return k.namespace + "/" + k.name }

// byService is the name of an index of EndpointSlices.
const byService = "ingress-service"

// endpointCache has the endpoints of the backends that had requests since their last change.
type endpointCache struct {
	cfg    Config
	slices cache.Indexer

	mu sync.RWMutex
	// services has them by the name of the port.
	services map[serviceKey]map[string]*endpoints
}

func newEndpointCache(cfg Config) *endpointCache {
	informer := cfg.EndpointSlices
	// This fails if the node has run the proxy before, and so has the index.
	_ = informer.AddIndexers(cache.Indexers{byService: func(obj any) ([]string, error) {
		return []string{serviceOf(obj.(*discoveryv1.EndpointSlice)).String()}, nil
	}})
	return &endpointCache{cfg: cfg, slices: informer.GetIndexer(), services: map[serviceKey]map[string]*endpoints{}}
}

func (c *endpointCache) invalidate(key serviceKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.services, key)
}

// retain forgets all other services.
func (c *endpointCache) retain(keys map[serviceKey]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.services, func(key serviceKey, _ map[string]*endpoints) bool { return !keys[key] })
}

// of returns the current endpoints of a backend.
func (c *endpointCache) of(b *ingressconfig.Backend) *endpoints {
	key := serviceKey{b.Namespace, b.Service}
	c.mu.RLock()
	e := c.services[key][b.Port]
	c.mu.RUnlock()
	if e != nil {
		return e
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	objects, _ := c.slices.ByIndex(byService, key.String()) // the index exists
	if c.services[key] == nil {
		c.services[key] = map[string]*endpoints{}
	}
	e = &endpoints{list: selectEndpoints(objects, b.Port, c.forgeryCheck())}
	e.next.Store(rand.Uint32())
	c.services[key][b.Port] = e
	return e
}

// forgeryCheck returns a function that reports whether another node has given its pod an address of this box, or of a service.
// Nodes report the addresses themselves, and could reach what only this box may.
func (c *endpointCache) forgeryCheck() func(*discoveryv1.Endpoint) bool {
	forbidden := slices.Clone(c.cfg.ServiceCIDRs)
	own, _ := net.InterfaceAddrs() // pods have to work anyway
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			forbidden = append(forbidden, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
		}
	}
	return func(e *discoveryv1.Endpoint) bool {
		a, err := netip.ParseAddr(e.Addresses[0])
		return ptr.Deref(e.NodeName, c.cfg.NodeName) != c.cfg.NodeName && (err != nil || !a.IsGlobalUnicast() || contains(forbidden, a.Unmap()))
	}
}

// selectEndpoints returns the ready endpoints, or else the terminating ones that still serve. It only
// uses one IP family, because pods are in the slices of both.
func selectEndpoints(objects []any, port string, isForged func(*discoveryv1.Endpoint) bool) []endpoint {
	var groups [4][]endpoint // in the order of preference
	for _, obj := range objects {
		slice := obj.(*discoveryv1.EndpointSlice)
		i := slices.IndexFunc(slice.Ports, func(p discoveryv1.EndpointPort) bool { return ptr.Deref(p.Name, "") == port && p.Port != nil })
		family := slices.Index([]discoveryv1.AddressType{discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6}, slice.AddressType)
		if i < 0 || family < 0 {
			continue
		}
		for _, e := range slice.Endpoints {
			group := family
			switch c := e.Conditions; {
			case len(e.Addresses) == 0 || isForged(&e):
				continue
			case ptr.Deref(c.Ready, true):
			case ptr.Deref(c.Serving, false) && ptr.Deref(c.Terminating, false):
				group += 2
			default:
				continue
			}
			groups[group] = append(groups[group], newEndpoint(e.Addresses[0], *slice.Ports[i].Port))
		}
	}
	for _, list := range groups {
		if len(list) > 0 {
			slices.SortFunc(list, func(a, b endpoint) int { return strings.Compare(a.address, b.address) })
			return slices.Compact(list)
		}
	}
	return nil
}

type endpoint struct {
	// address has a port. id stands for it in cookies, on all nodes.
	address, id string
}

func newEndpoint(ip string, port int32) endpoint {
	address := net.JoinHostPort(ip, strconv.Itoa(int(port)))
	sum := sha256.Sum256([]byte(address))
	return endpoint{address, hex.EncodeToString(sum[:8])}
}

// endpoints are used in turn.
type endpoints struct {
	list []endpoint
	next atomic.Uint32
}

// maxAttempts is the number of endpoints that are tried for a request.
const maxAttempts = 3

// attempts yields the endpoints to try, beginning with the one that has the preferred id, if there is one.
func (e *endpoints) attempts(preferred string) iter.Seq[endpoint] {
	return func(yield func(endpoint) bool) {
		first := -1
		if preferred != "" {
			first = slices.IndexFunc(e.list, func(one endpoint) bool { return one.id == preferred })
		}
		if first < 0 {
			first = int(e.next.Add(1) % uint32(max(1, len(e.list))))
		}
		for i := range min(len(e.list), maxAttempts) {
			if !yield(e.list[(first+i)%len(e.list)]) {
				return
			}
		}
	}
}
