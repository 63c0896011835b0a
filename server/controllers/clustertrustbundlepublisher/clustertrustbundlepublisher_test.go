package clustertrustbundlepublisher_test

import (
	"testing"

	"skiff/server/controllers/clustertrustbundlepublisher"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{clustertrustbundlepublisher.New(e.Client, func() []byte { return []byte("ca") })}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }
