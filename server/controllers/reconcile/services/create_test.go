package services_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"skiff/server/controllers/reconcile/services"
)

// TestCreateCacheBehind checks that Create returns no error if the service exists, even if the API
// server reports a conflict of the address first.
func TestCreateCacheBehind(t *testing.T) {
	want := &corev1.Service{Namespace: "default", Name: "kubernetes"}
	for name, there := range map[string]string{"made": want.Name, "taken by another": "other"} {
		client := fake.NewClientset(&corev1.Service{Namespace: want.Namespace, Name: there})
		client.PrependReactor("create", "services", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewInvalid(schema.GroupKind{Kind: "Service"}, want.Name, nil)
		})
		if err := services.Create(t.Context(), client, want); (err == nil) != (there == want.Name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
