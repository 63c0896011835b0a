package resourceclaim_test

import (
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/resourceclaim"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c, err := resourceclaim.New(e.Client, e.Informers, e.Events)
	return []reconcile.Controller{c}, err
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
