package endpointslice

import (
	"context"
	"sync/atomic"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	discoveryclient "k8s.io/client-go/kubernetes/typed/discovery/v1"
)

// libClient is the client of the library, which writes with context.TODO. It puts the controller's context in its
// place, which has the controller's user and the leader's fence.
type libClient struct {
	kubernetes.Interface
	// ctx is the same in all calls of Reconcile.
	ctx atomic.Pointer[context.Context]
}

func (c *libClient) DiscoveryV1() discoveryclient.DiscoveryV1Interface {
	return libGroup{c.Interface.DiscoveryV1(), *c.ctx.Load()}
}

type libGroup struct {
	discoveryclient.DiscoveryV1Interface
	ctx context.Context
}

func (g libGroup) EndpointSlices(namespace string) discoveryclient.EndpointSliceInterface {
	return libSlices{g.DiscoveryV1Interface.EndpointSlices(namespace), g.ctx}
}

type libSlices struct {
	discoveryclient.EndpointSliceInterface
	ctx context.Context
}

func (s libSlices) Create(_ context.Context, slice *discoveryv1.EndpointSlice, o metav1.CreateOptions) (*discoveryv1.EndpointSlice, error) {
	return s.EndpointSliceInterface.Create(s.ctx, slice, o)
}

func (s libSlices) Update(_ context.Context, slice *discoveryv1.EndpointSlice, o metav1.UpdateOptions) (*discoveryv1.EndpointSlice, error) {
	return s.EndpointSliceInterface.Update(s.ctx, slice, o)
}

func (s libSlices) Delete(_ context.Context, name string, o metav1.DeleteOptions) error {
	return s.EndpointSliceInterface.Delete(s.ctx, name, o)
}
