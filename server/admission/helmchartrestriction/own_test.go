package helmchartrestriction

import (
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/identity"
	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

// TestControllers checks that the server's controllers need no further permission for what leaves the spec as it is.
func TestControllers(t *testing.T) {
	p := Plugin{Authorizer: authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
		return authorizer.DecisionNoOpinion, "", nil
	})}
	chart := func(name string) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: map[string]any{"metadata": map[string]any{"namespace": "shop", "name": "a"}, "spec": map[string]any{"chart": name}}}
	}
	collector := identity.Account("generic-garbage-collector")
	for name, c := range map[string]struct {
		user    user.Info
		chart   string
		allowed bool
	}{
		"the same spec":          {collector, "a", true},
		"another spec":           {collector, "b", false},
		"a token of the account": {&collector.DefaultInfo, "a", false},
	} {
		err := p.Validate(t.Context(), at.Write(admission.Update, "helmcharts.helm.cattle.io", chart(c.chart), chart("a"), c.user))
		if (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}
