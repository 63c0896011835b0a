package namespace_test

import (
	"testing"

	"skiff/server/controllers/namespace"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/rootcacertpublisher"
	"skiff/server/controllers/serviceaccount"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{
		namespace.New(e.Client, e.Metadata, e.Informers, e.Clock),
		serviceaccount.New(e.Client, e.Informers),
		rootcacertpublisher.New(e.Client, e.Informers, func() []byte { return []byte("PEM") }),
	}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3, 5) }
