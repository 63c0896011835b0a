package leaderelection_test

import (
	"testing"

	"skiff/server/controllers/leaderelection"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{leaderelection.New(e.Client, e.Informers, e.Clock)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }
