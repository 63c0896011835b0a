package dependencies_test

import (
	"testing"

	"skiff/server/controllers/dependencies"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c, err := dependencies.New(e.Client, e.Informers)
	return []reconcile.Controller{c}, err
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 1, 2) }
