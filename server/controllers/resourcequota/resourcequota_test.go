package resourcequota_test

import (
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/resourcequota"
)

// The tests of the admission plugin compare the controller's counts for all kinds with its own.

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{resourcequota.New(e.Client, e.Metadata, e.Informers, e.Clock)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
