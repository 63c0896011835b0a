package crd

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/server/admission"
	"skiff/server/api"
	"skiff/server/api/apitest"
	"skiff/server/registry/builtin"
	"skiff/store"
	"skiff/store/storetest"
)

// server is an API server with custom resources. Its controllers only run in settle, which makes the
// tests deterministic.
type server struct {
	*api.Server
	t          testing.TB
	store      store.Store
	manager    *Manager
	controller *controller
	config     *rest.Config
}

func newServer(t testing.TB, plugins ...admission.Plugin) *server {
	return newServerOn(t, storetest.NewMemory(t), plugins...)
}

func newServerOn(t testing.TB, backend store.Store, plugins ...admission.Plugin) *server {
	t.Helper()
	s, log, resources := &server{t: t, store: backend}, slog.New(slog.DiscardHandler), builtin.Resources(builtin.Deps{})
	s.manager = New(Config{Store: backend, API: func() API { return s.Server }, Builtin: resources, Logger: log})
	var err error
	if s.Server, err = api.New(api.Config{Store: backend, Resources: resources, Installer: s.manager, Admission: plugins, Logger: log}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Shutdown)
	s.config = apiclient.InProcess(s.Server, &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}})
	s.controller = &controller{s.manager, kubernetes.NewForConfigOrDie(s.config).CoreV1().RESTClient()}
	return s
}

// settle runs the controllers until they change nothing.
func (s *server) settle() {
	ctx := context.Background()
	for revision := int64(-1); revision != s.store.Revision(); {
		revision = s.store.Revision()
		err := s.manager.Sync(ctx)
		groups := map[string]bool{}
		for _, d := range s.manager.matching(func(*definition) bool { return true }) {
			if err == nil && !groups[d.Spec.Group] {
				groups[d.Spec.Group] = true
				_, err = s.controller.reconcileGroup(ctx, d.Spec.Group)
			}
			if err == nil {
				_, err = s.controller.finalize(ctx, d.Name)
			}
		}
		if err != nil {
			s.t.Errorf("controllers: %v", err)
		}
	}
}

// do sends a request with a body in YAML. A PATCH is a merge patch.
func (s *server) do(method, path, body string, header ...string) (int, string) {
	s.t.Helper()
	js, err := yaml.YAMLToJSON([]byte(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if body == "" {
		js = nil
	}
	r, w := httptest.NewRequest(method, path, strings.NewReader(string(js))), httptest.NewRecorder()
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	s.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// must is like do for a request that has to succeed. It returns the decoded response.
func (s *server) must(method, path, body string, header ...string) (obj map[string]any) {
	s.t.Helper()
	code, response := s.do(method, path, body, header...)
	if err := json.Unmarshal([]byte(response), &obj); code > 299 || err != nil {
		s.t.Fatalf("%s %s: %d %s", method, path, code, response)
	}
	return obj
}

const (
	definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	widgetsCRD  = definitions + "/widgets.example.com"
	anything    = `{openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}`
	onlyV1      = `versions: [{name: v1, served: true, storage: true, schema: ` + anything + `}]`
)

// widgets returns the path of the widgets in a version.
func widgets(version string) string {
	return "/apis/example.com/" + version + "/namespaces/default/widgets"
}

// widget returns the manifest of a widget with further fields.
func widget(version, name, fields string) string {
	return fmt.Sprintf(`{apiVersion: example.com/%s, kind: Widget, metadata: {name: %s}, %s}`, version, name, fields)
}

// define defines widgets with further fields of the spec.
func (s *server) define(spec string) {
	s.t.Helper()
	s.must("POST", definitions, `{metadata: {name: widgets.example.com}, spec: {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget}, `+spec+`}}`)
	s.settle()
}

// TestScripts replays the requests in testdata. The responses follow Kubernetes v1.37, unless a
// script says otherwise.
func TestScripts(t *testing.T) {
	apitest.Scripts(t, "testdata/*.txtar", func(t *testing.T) http.Handler {
		s := newServer(t)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.settle()
			s.ServeHTTP(w, r)
		})
	})
}
