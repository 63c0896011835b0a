package ingress_test

import (
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/controllers/ingress"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

type noDefinitions struct{}

func (noDefinitions) ServedVersion(context.Context, schema.GroupResource) (string, error) {
	return "", nil
}
func (noDefinitions) Notify(context.Context, string, func()) {}
func (noDefinitions) Policies(context.Context) ([]schema.GroupResource, error) {
	return nil, nil
}

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	c := ingress.New(ingress.Config{
		Client: e.Client, Definitions: noDefinitions{}, Informers: e.Informers, Events: e.Events, Clock: e.Clock, IsServer: func(node string) bool { return node == "server" },
	})
	c[1].Lazy.Need()
	return c, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 3, 5) }
