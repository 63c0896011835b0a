package validatingadmissionpolicystatus_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/server/api"
	"skiff/server/api/openapi"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/validatingadmissionpolicystatus"
	"skiff/server/registry/builtin"
	"skiff/store/storetest"
)

// start runs the controller against an API server that has the OpenAPI documents.
func start(t *testing.T) kubernetes.Interface {
	docs, err := openapi.New()
	if err != nil {
		t.Fatal(err)
	}
	srv, err := api.New(api.Config{Store: storetest.NewMemory(t), Resources: builtin.Resources(builtin.Deps{}), OpenAPI: docs})
	if err != nil {
		t.Fatal(err)
	}
	config := apiclient.InProcess(srv, &user.DefaultInfo{Name: "test", Groups: []string{user.SystemPrivilegedGroup}})
	client, own := kubernetes.NewForConfigOrDie(config), kubernetes.NewForConfigOrDie(controllertest.Enforce(t, config, identity.ControllerManager))
	f := informers.New(client, informers.Options{})
	list := controllertest.WithUsers(t, validatingadmissionpolicystatus.New(own, f, clock.RealClock{}))
	var running sync.WaitGroup
	running.Go(func() {
		cfg := reconcile.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), StartInformers: f.Start}
		if err := reconcile.Run(t.Context(), cfg, list); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(f.Shutdown)
	t.Cleanup(running.Wait)
	return client
}

func TestTypeChecking(t *testing.T) {
	const deployments = `matchConstraints: {resourceRules: [{apiGroups: [apps, example.com], apiVersions: [v1], operations: [CREATE], resources: [deployments, deployments/scale]}]}, `
	synctest.Test(t, func(t *testing.T) {
		client := start(t).AdmissionregistrationV1().ValidatingAdmissionPolicies()
		policy := &admissionv1.ValidatingAdmissionPolicy{Name: "p"}
		for i, c := range []struct{ spec, want string }{
			{deployments + `validations: [{expression: "object.spec.replicas > 1"}]`, ""},
			{deployments + `validations: [{expression: "true"}, {expression: "object.replicas > 1"}]`,
				"spec.validations[1].expression apps/v1, Kind=Deployment: ERROR: <input>:1:7: undefined field 'replicas'\n | object.replicas > 1\n | ......^\n"},
			{deployments + `variables: [{name: a, expression: object.spec.replicas}], validations: [{expression: "true", messageExpression: "'a' + variables.a"}]`,
				"spec.validations[0].messageExpression apps/v1, Kind=Deployment: ERROR: <input>:1:5: found no matching overload for '_+_' applied to '(string, int)'"},
			{deployments + `paramKind: {apiVersion: v1, kind: ConfigMap}, validations: [{expression: "params.spec == 1"}]`, "undefined field 'spec'"},
			{deployments + `paramKind: {apiVersion: example.com/v1, kind: Widget}, validations: [{expression: "params.spec == 1"}]`, ""},
			{strings.Replace(deployments, "[v1]", `["*"]`, 1) + `validations: [{expression: "object.replicas > 1"}]`, ""},
		} {
			policy.Spec = admissionv1.ValidatingAdmissionPolicySpec{}
			err := yaml.UnmarshalStrict([]byte("{"+c.spec+"}"), &policy.Spec)
			if err == nil && i == 0 {
				_, err = client.Create(t.Context(), policy, metav1.CreateOptions{})
			} else if err == nil {
				_, err = client.Update(t.Context(), policy, metav1.UpdateOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if policy, err = client.Get(t.Context(), "p", metav1.GetOptions{}); err != nil || policy.Status.ObservedGeneration != policy.Generation {
				t.Fatalf("%s: not checked: %v", c.spec, err)
			}
			got := ""
			for _, w := range policy.Status.TypeChecking.ExpressionWarnings {
				got += w.FieldRef + " " + w.Warning
			}
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", c.spec, got, c.want)
			}
		}
	})
}
