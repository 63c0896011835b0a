package csrapproving_test

import (
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func buildKeys(e controllertest.Env) ([]reconcile.Controller, error) {
	keys, err := csrapproving.NewKeyring(e.Client, func(string) {})
	if err != nil {
		return nil, err
	}
	return []reconcile.Controller{newKeys(e.Client, e.Informers, keys, e.Clock)}, nil
}

// newKeys returns the key controller, which also runs the keyring's informer.
func newKeys(client kubernetes.Interface, f informers.Factory, keys *csrapproving.Keyring, clk clock.PassiveClock) reconcile.Controller {
	c := csrapproving.NewKeyController(client, f, keys.Informer, clk)
	c.OwnInformers = []cache.SharedIndexInformer{keys.Informer}
	return c
}

func TestKeysScripts(t *testing.T) { controllertest.Script(t, buildKeys) }

func TestKeysFaults(t *testing.T) { controllertest.Faults(t, buildKeys, 2, 3) }
