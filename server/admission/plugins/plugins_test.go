package plugins

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
	"skiff/server/admission/webhook"
)

// TestTable checks that each row creates the plugin with its name.
func TestTable(t *testing.T) {
	client := fake.NewClientset()
	d := Deps{Informers: informers.New(client, informers.Options{}), Client: client, Services: noServices{}}
	d.Options.Enable = []string{"AlwaysPullImages"}
	chain := New(d)
	if len(chain) != len(table) {
		t.Fatalf("%d plugins of %d rows", len(chain), len(table))
	}
	for i, p := range chain {
		if p.Name() != table[i].name {
			t.Errorf("row %s creates %s", table[i].name, p.Name())
		}
		_, mutates := p.(admission.Mutator)
		_, validates := p.(admission.Validator)
		if !mutates && !validates {
			t.Errorf("%s is neither a Mutator nor a Validator", p.Name())
		}
	}
}

type noServices struct{ webhook.Services }

// TestPodThroughChain sends a simple pod through the whole chain with empty caches.
func TestPodThroughChain(t *testing.T) {
	client := fake.NewClientset(
		&corev1.Namespace{Name: "shop", Status: corev1.NamespaceStatus{Phase: corev1.NamespaceActive}},
		&corev1.ServiceAccount{Namespace: "shop", Name: "default"},
	)
	nobody := authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
		return authorizer.DecisionNoOpinion, "", nil
	})
	chain := New(Deps{Informers: informers.New(client, informers.Options{}), Client: client, Authorizer: nobody})
	pod := &corev1.Pod{Namespace: "shop", Name: "web", Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}
	a := at.Write(admission.Create, "pods", pod, nil, at.Bob())
	at.Check(t, "admit", chain.Admit(t.Context(), a), "")
	at.Check(t, "validate", chain.Validate(t.Context(), a), "")
	if pod.Spec.ServiceAccountName != "default" || pod.Spec.Priority == nil || len(pod.Spec.Tolerations) != 2 || len(pod.Spec.Volumes) != 1 {
		t.Errorf("%+v", pod.Spec)
	}
}
