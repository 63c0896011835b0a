package server

import (
	"context"
	"log/slog"

	"skiff/server/crd"
	"skiff/server/nodeconn"
	"skiff/server/reconcile"
	"skiff/server/registry/builtin"
)

// customResources returns the manager that installs custom resources in this server's API.
func (cp *controlPlane) customResources() *crd.Manager {
	return crd.New(crd.Config{
		Store: cp.state.keys.Store(), API: func() crd.API { return cp.api }, Builtin: builtin.Resources(builtin.Deps{}), Logger: slog.Default(),
		Services: &nodeconn.ServiceDialer{
			Services: cp.informers.Services().Lister(), Endpoints: cp.informers.EndpointSlices().Lister(), Nodes: cp.nodes,
		},
	})
}

// runDefinitionControllers establishes and finalizes custom resource definitions until ctx ends.
func (l leader) runDefinitionControllers(ctx context.Context) error {
	return reconcile.Run(ctx, reconcile.Config{Logger: slog.Default(), Metrics: l.controllerMetrics}, l.crds.Controllers(l.admin.CoreV1().RESTClient()))
}
