package resourcequota_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/server/admission"
	"skiff/server/admission/resourcequota"
	"skiff/server/api"
	"skiff/server/controllers/reconcile"
	controller "skiff/server/controllers/resourcequota"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store"
	"skiff/store/storetest"
)

var starter = &user.DefaultInfo{Name: "starter", Groups: []string{user.SystemPrivilegedGroup}}

// server is an API server with the plugin. It must run in a synctest bubble.
type server struct {
	t         *testing.T
	store     store.Store
	handler   http.Handler
	config    *rest.Config
	client    kubernetes.Interface
	informers informers.Factory
}

// newServer returns a server whose informers have not started.
func newServer(t *testing.T, backend store.Store, limited ...resourcequota.LimitedResource) *server {
	var srv *api.Server
	s := &server{t: t, store: backend, handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { srv.ServeHTTP(w, r) })}
	s.config = apiclient.InProcess(s.handler, &user.DefaultInfo{Name: "test", Groups: []string{user.SystemPrivilegedGroup}})
	s.client = kubernetes.NewForConfigOrDie(s.config)
	s.informers = informers.New(s.client, informers.Options{})
	srv, err := api.New(api.Config{
		Store:     backend,
		Resources: builtin.Resources(builtin.Deps{Core: core.Deps{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}}}),
		Admission: admission.Chain{resourcequota.New(resourcequota.Deps{
			Quotas: s.informers.ResourceQuotas().Informer(), Client: s.client, Starter: starter, Clock: clock.RealClock{}, Limited: limited,
		})},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.informers.Shutdown)
	return s
}

// newLeader returns a server that also runs the controller.
func newLeader(t *testing.T, limited ...resourcequota.LimitedResource) *server {
	s := newServer(t, storetest.NewMemory(t), limited...)
	c := controller.New(s.client, metadata.NewForConfigOrDie(s.config), s.informers, clock.RealClock{})
	var running sync.WaitGroup
	running.Go(func() {
		cfg := reconcile.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), StartInformers: s.informers.Start}
		if err := reconcile.Run(t.Context(), cfg, []reconcile.Controller{c}); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	synctest.Wait()
	return s
}

func path(resource string) string {
	switch plural, _, _ := strings.Cut(resource, "/"); plural {
	case "deviceclasses":
		return "/apis/resource.k8s.io/v1/" + resource
	case "resourceclaims":
		return "/apis/resource.k8s.io/v1/namespaces/default/" + resource
	case "roles":
		return "/apis/rbac.authorization.k8s.io/v1/namespaces/default/" + resource
	}
	return "/api/v1/namespaces/default/" + resource
}

// do sends "create RESOURCE YAML", "try RESOURCE YAML" (a dry run), "patch RESOURCE/NAME YAML" or
// "delete RESOURCE/NAME".
func (s *server) do(ctx context.Context, command string) error {
	verb, command, _ := strings.Cut(command, " ")
	resource, text, _ := strings.Cut(command, " ")
	body, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return err
	}
	c := s.client.CoreV1().RESTClient()
	r := c.Post().SetHeader("Content-Type", "application/json").Body(body)
	switch verb {
	case "try":
		r.Param("dryRun", metav1.DryRunAll)
	case "patch":
		r = c.Patch(types.StrategicMergePatchType).Body(body)
	case "delete":
		r = c.Delete()
	}
	return r.AbsPath(path(resource)).Do(ctx).Error()
}

// must sends commands, and lets the informers and the controller catch up after each.
func (s *server) must(commands ...string) {
	s.t.Helper()
	for _, c := range commands {
		if err := s.do(s.t.Context(), c); err != nil {
			s.t.Fatalf("%s: %v", c, err)
		}
		synctest.Wait()
	}
}

// used returns the status of the quota q as "a=1 b=2".
func (s *server) used() string {
	s.t.Helper()
	q, err := s.client.CoreV1().ResourceQuotas("default").Get(s.t.Context(), "q", metav1.GetOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	var parts []string
	for name, n := range q.Status.Used {
		parts = append(parts, fmt.Sprintf("%s=%s", name, &n))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// settle waits until the controller has counted again.
func settle() {
	synctest.Sleep(15 * time.Second)
}
