package audit

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/apis/audit"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/identity"
)

// TestDocumentation checks that docs/operations/audit.md contains the current built-in policy, and that all
// policies there log kubectl exec.
func TestDocumentation(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/audit.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```yaml audit.k8s.io\n"+string(builtIn)+"```\n") {
		t.Error("docs/operations/audit.md does not contain the current built-in policy")
	}
	blocks := regexp.MustCompile("(?s)```yaml audit.k8s.io\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 2 {
		t.Errorf("%d policies", len(blocks))
	}
	for _, b := range blocks {
		path := t.TempDir() + "/policy"
		if err := os.WriteFile(path, []byte(b[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		p, err := loadPolicy(path)
		if err != nil {
			t.Fatal(err)
		}
		// kubectl sends GET requests for both.
		for subresource, want := range map[string]audit.Level{"": audit.LevelNone, "exec": audit.LevelMetadata} {
			a := authorizer.AttributesRecord{User: &user.DefaultInfo{Name: "alice"}, Verb: "get", Resource: "pods", Subresource: subresource, ResourceRequest: true}
			if got := p.evaluate(&Request{Attributes: a, HTTP: &http.Request{}}).Level; got != want {
				t.Errorf("get pods/%s: %s, want %s by\n%s", subresource, got, want, b[1])
			}
		}
	}
}

// TestBuiltInPolicy checks which requests are logged.
func TestBuiltInPolicy(t *testing.T) {
	p, err := loadPolicy("")
	if err != nil {
		t.Fatal(err)
	}
	who := map[string]user.Info{
		"alice":          &user.DefaultInfo{Name: "alice", Groups: []string{user.AllAuthenticated}},
		"node":           &user.DefaultInfo{Name: "system:node:a", Groups: []string{user.NodesGroup, user.AllAuthenticated}},
		"own-controller": identity.Account("job-controller"),
		"controller":     &identity.Account("job-controller").DefaultInfo, // with a token
	}
	for line := range strings.Lines(`
alice create pods                                     yes
alice delete nodes                                    yes
alice patch services/status                           yes
alice update clusterroles.rbac.authorization.k8s.io   yes
alice get pods/exec                                   yes
alice create pods/portforward                         yes
alice get services/proxy                              yes
alice get nodes/proxy                                 yes
alice get secrets                                     yes
alice watch secrets                                   yes
alice create serviceaccounts/token                    yes
alice get pods                                        no
alice list configmaps                                 no
alice get pods/log                                    no
alice update leases.coordination.k8s.io               no
alice create events                                   no
alice create selfsubjectaccessreviews.authorization.k8s.io no
alice create tokenreviews.authentication.k8s.io       no
alice get /healthz                                    no
alice post /skiff/join                                yes
node get secrets                                      no
node get pods/exec                                    yes
node patch pods/status                                no
node patch nodes/status                               no
node update leases.coordination.k8s.io                no
node create serviceaccounts/token                     no
node patch nodes                                      yes
node create certificatesigningrequests.certificates.k8s.io yes
controller create pods                                yes
own-controller create pods                            no
node create nodes                                     yes
`) {
		f := strings.Fields(line)
		if len(f) == 0 {
			continue
		}
		a := authorizer.AttributesRecord{User: who[f[0]], Verb: f[1], Path: f[2], ResourceRequest: f[2][0] != '/'}
		if a.ResourceRequest {
			whole, group, _ := strings.Cut(f[2], ".")
			a.Resource, a.Subresource, _ = strings.Cut(whole, "/")
			a.APIGroup = group
		}
		r := &Request{Attributes: a, HTTP: &http.Request{Header: http.Header{}}}
		if got := p.evaluate(r).Level == audit.LevelMetadata; got != (f[3] == "yes") {
			t.Errorf("%s: logged %t", strings.TrimSpace(line), got)
		}
		r.DryRun = true
		if got := p.evaluate(r).Level != audit.LevelNone; a.Subresource == "" && got != (a.Resource == "secrets" && f[3] == "yes") {
			t.Errorf("%s: a dry run is logged: %t", strings.TrimSpace(line), got)
		}
	}
}

// TestSecretsStayOut checks that no policy can log secrets.
func TestSecretsStayOut(t *testing.T) {
	path := t.TempDir() + "/policy"
	if err := os.WriteFile(path, []byte("apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: RequestResponse}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := loadPolicy(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		group, resource, subresource string
		want                         audit.Level
	}{
		{"", "secrets", "", audit.LevelMetadata},
		{"", "serviceaccounts", "token", audit.LevelMetadata},
		{"authentication.k8s.io", "tokenreviews", "", audit.LevelMetadata},
		{"", "serviceaccounts", "", audit.LevelRequestResponse},
		{"", "pods", "", audit.LevelRequestResponse},
	} {
		a := authorizer.AttributesRecord{APIGroup: tt.group, Resource: tt.resource, Subresource: tt.subresource, ResourceRequest: true}
		if got := p.evaluate(&Request{Attributes: a, HTTP: &http.Request{}}).Level; got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
