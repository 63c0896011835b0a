package serviceaccount_test

import (
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/serviceaccount"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{
		serviceaccount.New(e.Client, e.Informers), serviceaccount.NewForControllers(e.Client, e.Informers, []string{"job-controller", "node-controller"}),
	}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
