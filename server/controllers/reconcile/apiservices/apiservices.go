// Package apiservices has the client and the informer for APIServices. Upstream's generated client
// would also link the types of v1beta1, which is no longer served.
package apiservices

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/listers"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/kube/informers"
)

// Client reads and writes APIServices.
type Client struct {
	*gentype.ClientWithList[*apiregistrationv1.APIService, *apiregistrationv1.APIServiceList]
	// Informer is run by the factory that gets it in informers.Options.
	Informer informers.Informer
	// Lister reads from the informer's cache.
	Lister listers.ResourceIndexer[*apiregistrationv1.APIService]
}

// New returns a client.
func New(cfg *rest.Config) (*Client, error) {
	gv, scheme := apiregistrationv1.SchemeGroupVersion, runtime.NewScheme()
	scheme.AddKnownTypes(gv, &apiregistrationv1.APIService{}, &apiregistrationv1.APIServiceList{})
	metav1.AddToGroupVersion(scheme, gv)
	cfg = rest.CopyConfig(cfg)
	cfg.APIPath, cfg.GroupVersion, cfg.NegotiatedSerializer = "/apis", &gv, serializer.NewCodecFactory(scheme).WithoutConversion()
	client, err := rest.RESTClientFor(cfg)
	if err != nil {
		return nil, fmt.Errorf("create the client for APIServices: %w", err)
	}
	c := &Client{ClientWithList: gentype.NewClientWithList("apiservices", client, runtime.NewParameterCodec(scheme), "",
		func() *apiregistrationv1.APIService { return &apiregistrationv1.APIService{} },
		func() *apiregistrationv1.APIServiceList { return &apiregistrationv1.APIServiceList{} },
	)}
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{
		ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return c.List(ctx, o) },
		WatchFuncWithContext: c.Watch,
	}, &apiregistrationv1.APIService{}, 0, cache.Indexers{byService: serviceOf})
	c.Informer = informers.Informer{Object: &apiregistrationv1.APIService{}, SharedIndexInformer: informer}
	c.Lister = listers.New[*apiregistrationv1.APIService](informer.GetIndexer(), apiregistrationv1.Resource("apiservices"))
	return c, nil
}

// byService is the index of APIServices by the key of their service.
const byService = "service"

func serviceOf(obj any) ([]string, error) {
	if s, ok := obj.(*apiregistrationv1.APIService); ok && s.Spec.Service != nil {
		return []string{s.Spec.Service.Namespace + "/" + s.Spec.Service.Name}, nil
	}
	return nil, nil
}

// NamesByService returns the names of the cached APIServices that refer to a service.
func (c *Client) NamesByService(namespace, name string) []string {
	names, _ := c.Informer.GetIndexer().IndexKeys(byService, namespace+"/"+name) // fails only without the index
	return names
}
