package lb

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/chans"
	"skiff/internal/kube/grant"
	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/proxy/service"
)

// bySource is the index of services by service.Source.
const bySource = "lb-source"

// others is the key in that index of the services with grant.WholeAddresses.
const others service.Source = "others"

func indexBySource(o any) (keys []string, _ error) {
	svc := o.(*corev1.Service)
	if isBalanced(svc) {
		keys = append(keys, string(service.SourceOf(svc)))
	}
	if hasOthers(svc) {
		keys = append(keys, string(others))
	}
	return keys, nil
}

func hasOthers(svc *corev1.Service) bool { return svc != nil && len(grant.WholeAddresses(svc)) > 0 }

// onThisNode returns the services that may ask for ports of this node's addresses.
func (b *Balancer) onThisNode() []*corev1.Service {
	list := b.list(service.NodeAddresses)
	if node := b.node(); node != nil {
		for _, svc := range b.list(others) {
			if slices.ContainsFunc(grant.WholeAddresses(svc), func(a netip.Addr) bool { return nodeutil.HasAddress(node, a) }) {
				list = append(list, svc)
			}
		}
	}
	return list
}

func isBalanced(svc *corev1.Service) bool {
	return svc != nil && svc.Spec.Type == corev1.ServiceTypeLoadBalancer && service.SourceOf(svc) != ""
}

// list returns the services whose addresses come from a source.
func (b *Balancer) list(source service.Source) (list []*corev1.Service) {
	objects, _ := b.services.GetIndexer().ByIndex(bySource, string(source)) // the index exists
	for _, o := range objects {
		list = append(list, o.(*corev1.Service))
	}
	return list
}

// watch signals the changes that matter, for as long as the informer runs. old is nil for a new object,
// and now for a deleted one.
func watch[T any](informer cache.SharedIndexInformer, changed chan<- struct{}, matters func(old, now *T) bool) error {
	handle := func(old, now *T) {
		if matters(old, now) {
			chans.Notify(changed)
		}
	}
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { handle(nil, o.(*T)) },
		UpdateFunc: func(old, o any) { handle(old.(*T), o.(*T)) },
		DeleteFunc: func(o any) {
			if old, ok := informers.Deleted[*T](o); ok {
				handle(old, nil)
			}
		},
	})
	if err != nil {
		return fmt.Errorf("watch objects of type %T: %w", new(T), err)
	}
	return nil
}

func serviceMatters(old, now *corev1.Service) bool {
	return isBalanced(old) || isBalanced(now) || hasOthers(old) || hasOthers(now)
}

func (b *Balancer) nodeMatters(old, now *corev1.Node) bool {
	return old == nil || now == nil || now.Name == b.cfg.NodeName || nodeutil.IsReady(old) != nodeutil.IsReady(now)
}

func (b *Balancer) sliceMatters(old, now *discoveryv1.EndpointSlice) bool {
	return slices.ContainsFunc([]*discoveryv1.EndpointSlice{old, now}, func(slice *discoveryv1.EndpointSlice) bool {
		if slice == nil {
			return false
		}
		o, found, _ := b.services.GetIndexer().GetByKey(slice.Namespace + "/" + slice.Labels[discoveryv1.LabelServiceName]) // never fails
		return found && service.SourceOf(o.(*corev1.Service)) == service.PoolAddresses && isLocal(o.(*corev1.Service))
	})
}

func isLocal(svc *corev1.Service) bool {
	return svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
}
