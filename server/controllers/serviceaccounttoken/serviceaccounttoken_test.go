package serviceaccounttoken_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/serviceaccounttoken"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	return []reconcile.Controller{serviceaccounttoken.New(e.Client, e.Informers, serviceaccounttoken.Config{
		Sign: func(sa *corev1.ServiceAccount, s *corev1.Secret) (string, error) {
			return sa.Name + " in " + s.Name, nil
		},
		CA: func() []byte { return []byte("PEM") },
	})}, nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
