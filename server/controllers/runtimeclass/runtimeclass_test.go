package runtimeclass_test

import (
	"testing"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/runtimeclass"
)

func TestScripts(t *testing.T) {
	controllertest.Script(t, func(e controllertest.Env) ([]reconcile.Controller, error) {
		return []reconcile.Controller{runtimeclass.New(e.Client, e.Informers)}, nil
	})
}
