package nodelifecycle_test

import (
	"testing"

	"skiff/server/controllers/nodelifecycle"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c, err := nodelifecycle.New(e.Client, e.Informers, e.Events, e.Clock, nodelifecycle.Config{})
	return []reconcile.Controller{c}, err
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
