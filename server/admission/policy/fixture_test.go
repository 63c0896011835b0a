package policy_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/server/admission"
	"skiff/server/admission/policy"
	"skiff/server/api"
	"skiff/server/registry"
	"skiff/server/registry/admissionregistration"
	"skiff/server/registry/builtin"
	"skiff/store/storetest"
)

var (
	admin   = &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}}
	starter = &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}}
	bob     = &user.DefaultInfo{Name: "bob"}
)

// rights lets bob do everything except with secrets, and with all resources at once.
var rights = authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if a.GetUser().GetName() == "bob" && (a.GetResource() == "secrets" || a.GetResource() == "*") {
		return authorizer.DecisionNoOpinion, "", nil
	}
	return authorizer.DecisionAllow, "", nil
})

// server is an API server with both plugins. Its informers have not started, so that each write sees the
// current policies.
type server struct {
	t         testing.TB
	handler   http.Handler
	informers informers.Factory
	chain     admission.Chain
	user      user.Info
	// response and warnings are those of the last request.
	response string
	warnings []string
}

// newServer returns a server that has the namespace default. The mutators follow the policies.
func newServer(t testing.TB, mutators ...admission.Plugin) *server {
	var srv *api.Server
	s := &server{t: t, user: admin, handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { srv.ServeHTTP(w, r) })}
	config := apiclient.InProcess(s.handler, admin)
	client := kubernetes.NewForConfigOrDie(config)
	params, err := policy.NewParams(config)
	if err != nil {
		t.Fatal(err)
	}
	s.informers = informers.New(client, informers.Options{})
	cfg := policy.Config{Informers: s.informers, Client: client, Params: params, Authorizer: rights, Starter: starter, Metrics: policy.NewMetrics()}
	s.chain = append(append(admission.Chain{policy.NewMutating(cfg)}, mutators...), policy.NewValidating(cfg))
	srv, err = api.New(api.Config{
		Store: storetest.NewMemory(t), Admission: s.chain, Logger: slog.New(slog.DiscardHandler),
		Resources: builtin.Resources(builtin.Deps{Policies: admissionregistration.Deps{
			Authorizer: rights, Resource: params.Resource,
			Objects: func(r schema.GroupResource) (registry.Objects, bool) { return srv.Registry().Store(r) },
		}}),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(params.Close)
	t.Cleanup(s.informers.Shutdown)
	s.must("create namespaces {metadata: {name: default, labels: {env: test}}}")
	return s
}

func path(resource string) string {
	switch plural, _, _ := strings.Cut(resource, "/"); {
	case plural == "":
		return resource
	case strings.Contains(plural, "admissionpolic"):
		return "/apis/admissionregistration.k8s.io/v1/" + resource
	case plural == "namespaces":
		return "/api/v1/" + resource
	case plural == "deployments":
		return "/apis/apps/v1/namespaces/default/" + resource
	}
	return "/api/v1/namespaces/default/" + resource
}

// HandleWarningHeader implements rest.WarningHandler.
func (s *server) HandleWarningHeader(_ int, _, text string) { s.warnings = append(s.warnings, text) }

// do sends "create RESOURCE YAML", "patch RESOURCE/NAME YAML" or "delete RESOURCE/NAME". A resource can
// also be a path.
func (s *server) do(ctx context.Context, command string) error {
	verb, command, _ := strings.Cut(command, " ")
	resource, text, _ := strings.Cut(command, " ")
	body, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		s.t.Fatalf("%s: %v", text, err)
	}
	c := kubernetes.NewForConfigOrDie(apiclient.InProcess(s.handler, s.user)).CoreV1().RESTClient()
	var r *rest.Request
	switch verb {
	case "create":
		r = c.Post().SetHeader("Content-Type", "application/json").Body(body)
	case "patch":
		r = c.Patch(types.MergePatchType).Body(body)
	case "delete":
		r = c.Delete()
	}
	s.warnings = nil
	result := r.AbsPath(path(resource)).SetHeader("Accept", "application/json").WarningHandler(s).Do(ctx)
	raw, _ := result.Raw()
	s.response = string(raw)
	return result.Error()
}

func (s *server) must(commands ...string) {
	s.t.Helper()
	for _, c := range commands {
		if err := s.do(s.t.Context(), c); err != nil {
			s.t.Fatalf("%s: %v", c, err)
		}
	}
}

// rule returns a list of one rule for all operations.
func rule(group, version, resource string) string {
	return fmt.Sprintf(`[{apiGroups: [%q], apiVersions: [%q], operations: ["*"], resources: [%q]}]`, group, version, resource)
}

// on returns the constraints of a policy for a resource of the core group.
func on(resource string) string {
	return "matchConstraints: {resourceRules: " + rule("", "v1", resource) + "}, "
}

func validating(name, spec string) string {
	return fmt.Sprintf("create validatingadmissionpolicies {metadata: {name: %s}, spec: {%s}}", name, spec)
}

// bindValidating returns a binding of the policy p.
func bindValidating(name, actions, spec string) string {
	return fmt.Sprintf("create validatingadmissionpolicybindings {metadata: {name: %s}, spec: {policyName: p, validationActions: [%s], %s}}", name, actions, spec)
}

func configMap(name, data string) string {
	return fmt.Sprintf("create configmaps {metadata: {name: %s}, data: {%s}}", name, data)
}
