package noderole_test

import (
	"testing"

	"skiff/server/controllers/noderole"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func TestScripts(t *testing.T) {
	controllertest.Script(t, func(e controllertest.Env) ([]reconcile.Controller, error) {
		isServer := func(node string) bool { return node == "server" }
		return []reconcile.Controller{noderole.New(e.Client, e.Informers, isServer)}, nil
	})
}
