package structure_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// privileged are all files of the product that name the group system:masters, act as a member of it, or hand on a
// client that does. Roles do not bind that group, and most admission policies exempt it. Before you add a file, make
// sure that nothing that a tenant writes decides what it writes. Otherwise, use an account with a role.
var privileged = map[string]string{
	"internal/kube/identity/identity.go":     "defines the API server's loopback",
	"server/controlplane.go":                 "the loopback: shared informers, and the cluster's ranges",
	"server/api.go":                          "the loopback: lookups of admission, the usage of quotas, APIServices, cluster-wide policies, join tokens, what a node may pull, `skiff volume`, and `skiff migrate`",
	"server/auth.go":                         "the loopback: lookups of authentication and authorization, the keys of nodes, join tokens, and `skiff certificate rotate-ca`",
	"server/nodes.go":                        "the loopback reads the DNS configuration; an administrator's order: a server is removed or demoted",
	"server/leader.go":                       "the loopback writes and reads the default objects; an administrator's order: `skiff certificate replace-all`",
	"server/controllers.go":                  "the loopback: APIServices, the status of definitions, and their finalizer",
	"server/extensions/aggregator/client.go": "the loopback of upstream's aggregator, which reads discovery documents",
	"internal/pki/identity.go":               "the certificates of the administrator, and of the API server as a client of nodes",

	"server/controllers/controllers.go":             "what upstream runs in its API server; TestUsers there has the list",
	"server/controllers/servicecidr/servicecidr.go": "the loopback creates the default range from the server's flags",

	"server/manifests.go":                "an administrator's order: the files in a server's data directory",
	"server/controllers/helm/process.go": "an administrator's order: a HelmChart, which HelmChartRestriction leaves to administrators",

	"server/api/identity.go":                            "an API server without an authenticator, in tests",
	"server/api/limit.go":                               "only chooses a priority level",
	"server/auth/authz/authz.go":                        "only checks for the group",
	"server/api/accept.go":                              "the same",
	"server/api/trace.go":                               "the same",
	"server/auth/audit/shares.go":                       "the same",
	"server/admission/certificates/certificates.go":     "the same",
	"server/admission/heldpods/heldpods.go":             "the same",
	"server/admission/eventratelimit/eventratelimit.go": "the same",
	"server/registry/admissionregistration/params.go":   "the same",
	"server/registry/rbac/escalation.go":                "the same",
	"internal/cli/cis/users.go":                         "the same",
}

var privilege = regexp.MustCompile(`SystemPrivilegedGroup|"system:masters"|identity\.APIServer\b|\b(cp|l)\.(admin\b[^(]|custom\b|apiServices\b|bootstrapUser\b)`)

// TestPrivileged checks that only the API server's loopback and an administrator's orders are in system:masters.
func TestPrivileged(t *testing.T) {
	found := map[string]bool{}
	for _, p := range packages(t) {
		if isHelper(p.ImportPath) {
			continue
		}
		for _, name := range p.GoFiles {
			path := filepath.Join(p.name(), name)
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if use := privilege.Find(source); use != nil {
				if found[path] = true; privileged[path] == "" {
					t.Errorf("%s uses %s: give it an account with a role, or add it to privileged with the reason", path, use)
				}
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(privileged)) {
		if !found[path] {
			t.Errorf("%s needs no privileges: delete it from privileged", path)
		}
	}
}
