package oracle

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/auth/rbac/validation"
	"sigs.k8s.io/yaml"

	"skiff/server/auth/authz/bootstrap"
)

// roleOrBinding is any of the four kinds.
type roleOrBinding struct {
	metav1.ObjectMeta `json:"metadata"`
	Rules             []rbacv1.PolicyRule `json:"rules"`
	RoleRef           rbacv1.RoleRef      `json:"roleRef"`
	Subjects          []rbacv1.Subject    `json:"subjects"`
}

// TestRolesLikeUpstream checks that each of upstream's default roles and bindings grants exactly the same in Skiff,
// and that no other binding gives more to the accounts of upstream's controllers, to its scheduler or to its controller manager.
func TestRolesLikeUpstream(t *testing.T) {
	if os.Getenv("SKIFF_UPSTREAM") == "" {
		t.Skip("SKIFF_UPSTREAM is not set, run make oracle")
	}
	dir, err := exec.Command("go", "list", "-C", "upstream", "-m", "-f", "{{.Dir}}", "k8s.io/kubernetes").Output()
	if err != nil {
		t.Fatal(err)
	}
	read := func(files ...string) (all []roleOrBinding) {
		for _, file := range files {
			var list struct{ Items []roleOrBinding }
			text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata", file))
			if err == nil {
				err = yaml.Unmarshal(text, &list)
			}
			if err != nil || len(list.Items) == 0 {
				t.Fatalf("%s: %v", file, err)
			}
			all = append(all, list.Items...)
		}
		return all
	}
	p := bootstrap.DefaultPolicy()
	compareRoles(t, p.ClusterRoles, read("cluster-roles.yaml", "controller-roles.yaml"))
	compareRoles(t, p.Roles, read("namespace-roles.yaml"))
	theirs := read("cluster-role-bindings.yaml", "controller-role-bindings.yaml")
	added := append(compareRoles(t, p.ClusterRoleBindings, theirs), compareRoles(t, p.RoleBindings, read("namespace-role-bindings.yaml"))...)
	for _, b := range added {
		for _, s := range b.Subjects {
			if s.Kind != rbacv1.GroupKind && slices.ContainsFunc(theirs, func(o roleOrBinding) bool { return slices.Contains(o.Subjects, s) }) {
				t.Errorf("%s gives %s more than upstream does", b.Name, s.Name)
			}
		}
	}
}

// compareRoles compares objects of one kind, and returns those that only Skiff has.
func compareRoles(t *testing.T, skiff any, upstream []roleOrBinding) (added []roleOrBinding) {
	text, err := json.Marshal(skiff)
	if err == nil {
		err = json.Unmarshal(text, &added)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range upstream {
		i := slices.IndexFunc(added, func(o roleOrBinding) bool { return o.Namespace == want.Namespace && o.Name == want.Name })
		if i < 0 {
			t.Errorf("%s is missing", want.Name)
			continue
		}
		got := added[i]
		added = slices.Delete(added, i, i+1)
		_, less := validation.Covers(got.Rules, want.Rules)
		_, more := validation.Covers(want.Rules, got.Rules)
		// Upstream's file has no rules for aggregated roles.
		if len(less) > 0 || len(more) > 0 && len(want.Rules) > 0 {
			t.Errorf("%s lacks %v, and adds %v", want.Name, less, more)
		}
		if got.RoleRef != want.RoleRef || !slices.Equal(got.Subjects, want.Subjects) {
			t.Errorf("%s binds %v to %v, want %v to %v", want.Name, got.RoleRef, got.Subjects, want.RoleRef, want.Subjects)
		}
	}
	return added
}
