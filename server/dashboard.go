package server

import (
	"net/http"

	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/dashboard"
)

// dashboard returns the handler of the dashboard's own paths, nil if it is disabled.
func (cp *controlPlane) dashboard() http.Handler {
	if cp.cfg.Disabled("dashboard") {
		return nil
	}
	return dashboard.New(dashboard.Files(), cp.external.Providers)
}

// usageHistory returns the handler that collects the data of the dashboard's plots.
func (cp *controlPlane) usageHistory(rights authorizer.UnconditionalAuthorizer) http.Handler {
	if cp.cfg.Disabled("dashboard") {
		return http.NotFoundHandler()
	}
	return &dashboard.History{Authorizer: rights, Pods: cp.informers.Pods().Lister(), Request: cp.nodes.Request}
}
