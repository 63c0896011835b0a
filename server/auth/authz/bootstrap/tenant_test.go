package bootstrap

import (
	"slices"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
)

// TestTenantsRouteNothing checks that the roles for users of a namespace do not allow them to
// choose the endpoints or addresses of services (CVE-2021-25740).
func TestTenantsRouteNothing(t *testing.T) {
	forbidden := map[string]string{"endpoints": "", "endpointslices": "discovery.k8s.io", "services/status": "", "nodes": "", "ipaddresses": "networking.k8s.io", "servicecidrs": "networking.k8s.io"}
	reads := []string{"get", "list", "watch"}
	has := func(list []string, one string) bool { return slices.Contains(list, one) || slices.Contains(list, "*") }
	seen := 0
	for _, role := range ClusterRoles() {
		if !slices.Contains([]string{"admin", "edit", "view"}, role.Name) {
			continue
		}
		seen++
		for resource, group := range forbidden {
			if i := slices.IndexFunc(role.Rules, func(r rbacv1.PolicyRule) bool {
				writes := slices.ContainsFunc(r.Verbs, func(v string) bool { return !slices.Contains(reads, v) })
				return writes && has(r.Resources, resource) && has(r.APIGroups, group)
			}); i >= 0 {
				t.Errorf("%s may write %s: %v", role.Name, resource, role.Rules[i])
			}
		}
	}
	if seen != 3 {
		t.Errorf("checked %d roles", seen)
	}
}
