package rbac

import (
	"fmt"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
)

func TestRoleCountsOnce(t *testing.T) {
	factory := informers.New(fake.NewClientset(), informers.Options{})
	a, err := New(factory)
	if err != nil {
		t.Fatal(err)
	}
	_ = factory.Roles().Informer().GetIndexer().Add(&rbacv1.Role{Namespace: "a", Name: "r", Rules: make([]rbacv1.PolicyRule, 100)})
	for i := range 100 {
		_ = a.bindings.Add(&rbacv1.RoleBinding{
			Namespace: "a", Name: fmt.Sprint(i),
			RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "r"}, Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "u"}},
		})
	}
	if rules, err := a.Rules(&user.DefaultInfo{Name: "u"}, "a"); len(rules) != 100 || err != nil {
		t.Errorf("%d rules, want 100: %v", len(rules), err)
	}
}
