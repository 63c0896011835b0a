package ephemeralvolume_test

import (
	"testing"

	"skiff/server/controllers/ephemeralvolume"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{ephemeralvolume.New(e.Client, e.Informers, e.Events)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
