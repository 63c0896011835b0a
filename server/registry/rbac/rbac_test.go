package rbac

import (
	"context"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// held is a rule resolver. The user has these rules, and every binding refers to a role that reads
// secrets.
type held []rbacv1.PolicyRule

func (h held) RulesFor(context.Context, user.Info, string) ([]rbacv1.PolicyRule, error) {
	return h, nil
}

func (h held) GetRoleReferenceRules(context.Context, rbacv1.RoleRef, string) ([]rbacv1.PolicyRule, error) {
	return []rbacv1.PolicyRule{readSecrets}, nil
}

// verbs is an authorizer that allows one verb.
type verbs string

func (v verbs) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if a.GetVerb() == string(v) {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

var (
	readPods    = rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"get", "list"}}
	readSecrets = rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{"secrets"}, Verbs: []string{"get", "list"}}
)

func as(name string, groups ...string) context.Context {
	return request.WithUser(context.Background(), &user.DefaultInfo{Name: name, Groups: groups})
}

func TestNobodyGrantsWhatTheyDoNotHold(t *testing.T) {
	d := Deps{Rules: held{readPods}, Authorizer: verbs("")}
	role := &rbacv1.Role{Name: "r", Namespace: "default"}

	role.Rules = []rbacv1.PolicyRule{readPods}
	if err := d.checkRole(as("jane"), nil, role, nil); err != nil {
		t.Errorf("granting permissions that jane has: %v", err)
	}
	role.Rules = []rbacv1.PolicyRule{readSecrets}
	err := d.checkRole(as("jane", "dev"), nil, role, nil)
	want := `roles.rbac.authorization.k8s.io "r" is forbidden: user "jane" (groups=["dev"]) is attempting to grant RBAC permissions not currently held:` + "\n" + `{APIGroups:[""], Resources:["secrets"], Verbs:["get" "list"]}`
	if !apierrors.IsForbidden(err) || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
	if err := d.checkRole(as("root", user.SystemPrivilegedGroup), nil, role, nil); err != nil {
		t.Errorf("update by an administrator: %v", err)
	}
	if err := (Deps{Rules: held{}, Authorizer: verbs("escalate")}).checkRole(as("jane"), nil, role, nil); err != nil {
		t.Errorf("update by a user who may escalate: %v", err)
	}
	freed := role.DeepCopy()
	freed.Finalizers = []string{"a/b"}
	if err := d.checkRole(as("jane"), nil, freed, role); err != nil {
		t.Errorf("update of finalizers only: %v", err)
	}
}

func TestTooManyCombinations(t *testing.T) {
	many := func(n int) []string { return slices.Repeat([]string{"x"}, n) }
	cube := func(n int) rbacv1.PolicyRule {
		return rbacv1.PolicyRule{APIGroups: many(n), Resources: many(n), Verbs: many(n), ResourceNames: many(n)}
	}
	long := cube(10)
	long.ResourceNames[0] = strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct {
		held, wanted rbacv1.PolicyRule
		refused      bool
	}{
		"large":      {cube(1), cube(10), false},
		"product":    {cube(1), cube(100), true},
		"long names": {cube(1), long, true},
		"many held":  {cube(10_000), cube(10), true},
	} {
		err := Deps{Rules: held{c.held}}.missing(as("jane"), "default", []rbacv1.PolicyRule{c.wanted})
		if c.refused != (err != nil) || c.refused && !strings.Contains(err.Error(), "too many") {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}

func TestBindingsNeedTheRolesRules(t *testing.T) {
	b := &rbacv1.RoleBinding{Name: "b", Namespace: "default", RoleRef: rbacv1.RoleRef{APIGroup: Group, Kind: "Role", Name: "r"}}
	if err := (Deps{Rules: held{readPods}, Authorizer: verbs("")}).checkRoleBinding(as("jane"), nil, b, nil); !apierrors.IsForbidden(err) {
		t.Errorf("binding permissions that jane lacks: %v", err)
	}
	if err := (Deps{Rules: held{readSecrets}, Authorizer: verbs("")}).checkRoleBinding(as("jane"), nil, b, nil); err != nil {
		t.Errorf("binding permissions that jane has: %v", err)
	}
	if err := (Deps{Rules: held{}, Authorizer: verbs("bind")}).checkRoleBinding(as("jane"), nil, b, nil); err != nil {
		t.Errorf("binding by a user who may bind: %v", err)
	}
}

func TestAggregationNeedsEverything(t *testing.T) {
	r := &rbacv1.ClusterRole{
		Name:            "all",
		AggregationRule: &rbacv1.AggregationRule{ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: map[string]string{"a": "b"}}}},
	}
	if err := (Deps{Rules: held{readPods}, Authorizer: verbs("")}).checkClusterRole(as("jane"), nil, r, nil); err == nil || !strings.Contains(err.Error(), "must have cluster-admin privileges to use the aggregationRule") {
		t.Errorf("got %v", err)
	}
	if err := (Deps{Rules: held(fullAuthority), Authorizer: verbs("")}).checkClusterRole(as("jane"), nil, r, nil); err != nil {
		t.Errorf("user with all permissions: %v", err)
	}
}

func TestValidate(t *testing.T) {
	rule := func(r rbacv1.PolicyRule) error {
		return validateRole(t.Context(), &rbacv1.Role{Rules: []rbacv1.PolicyRule{r}}).ToAggregate()
	}
	binding := func(s rbacv1.Subject) error {
		b := &rbacv1.RoleBinding{RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "r"}, Subjects: []rbacv1.Subject{s}}
		defaultBinding(&b.RoleRef, b.Subjects)
		return validateRoleBinding(t.Context(), b).ToAggregate()
	}
	for _, c := range []struct {
		err  error
		want string
	}{
		{rule(readPods), ""},
		{rule(rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{"pods"}}), "rules[0].verbs: Required value"},
		{rule(rbacv1.PolicyRule{Verbs: []string{"get"}}), "rules[0].apiGroups: Required value: resource rules must supply at least one api group"},
		{rule(rbacv1.PolicyRule{Verbs: []string{"get"}, NonResourceURLs: []string{"/x"}}), "namespaced rules cannot apply to non-resource URLs"},
		{binding(rbacv1.Subject{Kind: "User", Name: "jane"}), ""},
		{binding(rbacv1.Subject{Kind: "User"}), "subjects[0].name: Required value"},
		{binding(rbacv1.Subject{Kind: "Robot", Name: "r"}), `subjects[0].kind: Unsupported value: "Robot": supported values: "ServiceAccount", "User", "Group"`},
		{binding(rbacv1.Subject{Kind: "ServiceAccount", Name: "A_"}), "subjects[0].name: Invalid value"},
	} {
		if c.want == "" && c.err != nil || c.want != "" && (c.err == nil || !strings.Contains(c.err.Error(), c.want)) {
			t.Errorf("got %v, want %q", c.err, c.want)
		}
	}
}
