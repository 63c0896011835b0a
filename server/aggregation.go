package server

import (
	"context"
	"crypto/tls"
	"log/slog"

	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/pki"
	"skiff/server/cluster/nodeconn"
	"skiff/server/controllers"
	"skiff/server/controllers/apiserviceregistration"
	"skiff/server/controllers/clusterauthenticationtrust"
	"skiff/server/extensions/aggregator"
	"skiff/server/registry/apiregistration"
)

// makeAggregator creates the part of the API server that connects to aggregated API servers.
func (cp *controlPlane) makeAggregator() (err error) {
	cp.aggregator, err = aggregator.New(aggregator.Config{
		APIServices: cp.apiServices.Informer,
		Services:    &nodeconn.ServiceDialer{Services: cp.informers.Services().Lister(), Endpoints: cp.informers.EndpointSlices().Lister(), Nodes: cp.nodes},
		// The certificate is only issued when it is needed, because most clusters never need it.
		Certificate: func() (*tls.Certificate, error) {
			c, err := cp.state.pki.Certificate(pki.FrontProxyClient())
			if err != nil {
				return nil, err
			}
			return c.Get()
		},
		Logger: slog.Default(),
	})
	return err
}

// aggregation returns what the leader needs to maintain APIServices.
func (cp *controlPlane) aggregation() *controllers.Aggregation {
	p := cp.state.pki
	return &controllers.Aggregation{
		APIServices: cp.apiServices, Check: cp.aggregator.Check,
		Local: apiserviceregistration.Config{Label: apiregistration.ManagedLabel, Wanted: cp.localAPIServices, Changed: cp.api.ResourcesChanged()},
		Trust: clusterauthenticationtrust.Config{ClientCA: p.Client.PEM, FrontProxyCA: p.FrontProxy.PEM, FrontProxyName: pki.FrontProxyClient().CommonName},
	}
}

// localAPIServices returns the APIServices for what the API server serves itself.
func (cp *controlPlane) localAPIServices(ctx context.Context) ([]*apiregistrationv1.APIService, error) {
	// Without this, each start would delete the APIServices of custom resources, and create them again.
	if err := cp.crds.Sync(ctx); err != nil {
		return nil, err
	}
	var all []*apiregistrationv1.APIService
	for _, gv := range cp.api.GroupVersions() {
		if s := apiregistration.Local(gv); s != nil {
			all = append(all, s)
		}
	}
	return all, nil
}
