package tokencleaner_test

import (
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/tokencleaner"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{tokencleaner.New(e.Client, e.Clock)}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
