package core

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry"
)

const (
	// A namespace may use 1/portQuotaFraction of the node ports, but at least minPortQuota.
	portQuotaFraction = 4
	minPortQuota      = 16
	// listLag is the maximum delay until a service with new ports is listed.
	listLag = 5 * time.Second
)

// portQuota prevents a namespace from using all node ports. It counts the ports in the store and
// recently allocated ones, which may not be listed yet.
type portQuota struct {
	most int
	now  func() time.Time

	mu    sync.Mutex
	given map[types.NamespacedName]allotment
}

// allotment records how many ports a service got, and when.
type allotment struct {
	ports int
	at    time.Time
}

func newPortQuota(ports PortRange, now func() time.Time) *portQuota {
	return &portQuota{most: max(ports.Size/portQuotaFraction, minPortQuota), now: now, given: map[types.NamespacedName]allotment{}}
}

// check returns an error if s uses more ports than before and its namespace would exceed its
// quota.
func (p *portQuota) check(ctx context.Context, r registry.Reader, s, old *corev1.Service) error {
	ports := len(nodePorts(&s.Spec))
	if ports == 0 || old != nil && ports <= len(nodePorts(&old.Spec)) {
		return nil
	}
	services, err := r.List(ctx, schema.GroupResource{Resource: "services"}, s.Namespace)
	if err != nil {
		return fmt.Errorf("count node ports of namespace %s: %w", s.Namespace, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	held := map[string]int{}
	for _, o := range services {
		held[o.GetName()] = len(nodePorts(&o.(*corev1.Service).Spec))
	}
	for who, g := range p.given {
		switch {
		case p.now().Sub(g.at) > listLag:
			delete(p.given, who)
		case who.Namespace == s.Namespace:
			held[who.Name] = max(held[who.Name], g.ports)
		}
	}
	held[s.Name] = ports
	all := 0
	for _, n := range held {
		all += n
	}
	if all > p.most {
		return invalidService(s, field.Forbidden(path("spec", "ports"), fmt.Sprintf(
			"namespace %s would use %d node ports, the limit is %d; if a load balancer needs no node ports, set allocateLoadBalancerNodePorts to false",
			s.Namespace, all, p.most)))
	}
	p.given[types.NamespacedName{Namespace: s.Namespace, Name: s.Name}] = allotment{ports, p.now()}
	return nil
}
