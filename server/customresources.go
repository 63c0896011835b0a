package server

import (
	"context"
	"log/slog"
	"time"

	"skiff/server/cluster/nodeconn"
	"skiff/server/controllers/definitions"
	"skiff/server/controllers/reconcile"
	"skiff/server/extensions/crd"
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

// standardDefinitions returns the definitions that the leader installs without being asked.
func (c *Config) standardDefinitions() []definitions.Standard {
	return definitions.AllStandard(func(part string) bool { return c.Disabled(part) || c.Disabled("controllers") })
}

// awaitStandardDefinitions waits until they are served, so that users can apply objects as soon as a new
// server is ready. It gives up soon, because a policy may reject them, or the leader may not know them.
func (cp *controlPlane) awaitStandardDefinitions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, s := range cp.cfg.standardDefinitions() {
		cp.crds.AwaitServed(ctx, s.Resource())
	}
}
