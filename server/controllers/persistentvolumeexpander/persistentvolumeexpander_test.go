package persistentvolumeexpander_test

import (
	"testing"

	"skiff/server/controllers/persistentvolumeexpander"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func TestScripts(t *testing.T) {
	controllertest.Script(t, func(e controllertest.Env) ([]reconcile.Controller, error) {
		return []reconcile.Controller{persistentvolumeexpander.New(e.Informers, e.Events)}, nil
	})
}
