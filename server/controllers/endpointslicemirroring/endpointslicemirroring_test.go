package endpointslicemirroring_test

import (
	"testing"

	"skiff/server/controllers/endpointslicemirroring"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{endpointslicemirroring.New(e.Client, e.Informers)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
