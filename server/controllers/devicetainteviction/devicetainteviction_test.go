package devicetainteviction_test

import (
	"errors"
	"testing"

	"skiff/server/controllers/devicetainteviction"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/resourceclaim"
)

// build includes the controller of claims, which reserves them for the scripts' pods.
func build(e controllertest.Env) ([]reconcile.Controller, error) {
	claims, claimsErr := resourceclaim.New(e.Client, e.Informers, e.Events)
	c, err := devicetainteviction.New(e.Client, e.Informers, e.Events, e.Clock)
	return []reconcile.Controller{claims, c}, errors.Join(claimsErr, err)
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
