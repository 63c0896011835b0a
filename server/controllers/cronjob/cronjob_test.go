package cronjob_test

import (
	"testing"

	"skiff/server/controllers/cronjob"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{cronjob.New(e.Client, e.Informers, e.Events, e.Clock)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
