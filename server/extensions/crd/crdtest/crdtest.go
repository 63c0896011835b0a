// Package crdtest creates API servers that serve custom resources, for the tests of other packages.
package crdtest

import (
	"cmp"
	"log/slog"
	"sync"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/server/api"
	"skiff/server/controllers/reconcile"
	"skiff/server/extensions/crd"
)

// NewServer returns an API server that establishes, serves and finalizes definitions until the test
// ends. Conversion webhooks need a URL.
func NewServer(t testing.TB, cfg api.Config) (*api.Server, *crd.Manager) {
	t.Helper()
	var srv *api.Server
	log := cmp.Or(cfg.Logger, slog.Default())
	manager := crd.New(crd.Config{Store: cfg.Store, API: func() crd.API { return srv }, Builtin: cfg.Resources, Logger: log})
	cfg.Installer = manager
	srv, err := api.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	client := kubernetes.NewForConfigOrDie(apiclient.InProcess(srv, &user.DefaultInfo{Name: user.APIServerUser, Groups: []string{user.SystemPrivilegedGroup}}))
	var wg sync.WaitGroup
	wg.Go(func() { manager.Run(t.Context()) })
	wg.Go(func() {
		if err := reconcile.Run(t.Context(), reconcile.Config{Logger: log}, manager.Controllers(client.CoreV1().RESTClient())); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(wg.Wait)
	return srv, manager
}
