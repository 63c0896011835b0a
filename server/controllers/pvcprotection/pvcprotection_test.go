package pvcprotection_test

import (
	"testing"

	"skiff/server/controllers/pvcprotection"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c, err := pvcprotection.New(e.Client, e.Informers, e.Clock)
	return []reconcile.Controller{c}, err
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
