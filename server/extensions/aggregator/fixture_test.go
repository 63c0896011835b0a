package aggregator_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/internal/pki"
	"skiff/server/api"
	"skiff/server/api/openapi"
	"skiff/server/controllers/apiserviceavailability"
	"skiff/server/controllers/apiserviceregistration"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
	"skiff/server/extensions/aggregator"
	"skiff/server/extensions/crd"
	"skiff/server/registry/apiregistration"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store/storetest"
)

// cluster is an API server with an aggregator and the controllers for APIServices, in memory and in
// virtual time.
type cluster struct {
	*testing.T
	api         *api.Server
	aggregator  *aggregator.Aggregator
	definitions *crd.Manager
	client      kubernetes.Interface
	metadata    metadata.Interface
	informers   informers.Factory
	apiServices *apiservices.Client
	pki         *pki.PKI
	log         *slog.Logger
	// listener and remote are the ends of the connections of clients outside the process.
	listener *bufconn.Listener
	remote   *http.Client
	// frontProxy is the aggregator's certificate.
	frontProxy atomic.Pointer[tls.Certificate]
	// services are the listeners of the aggregated servers, by the name of their service.
	services sync.Map
	// requested has the method of the controllers' last request for each path.
	requested sync.Map
}

func TestMain(m *testing.M) {
	// The default handlers sleep until the real time of the last error, which is decades in virtual time.
	utilruntime.ErrorHandlers = nil
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// run calls test with a new cluster. more returns further controllers.
func run(t *testing.T, test func(*cluster), more ...func(*cluster) reconcile.Controller) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		list := []reconcile.Controller{
			apiserviceavailability.New(c.apiServices, c.informers, clock.RealClock{}, c.aggregator.Check),
			apiserviceregistration.New(c.apiServices, apiserviceregistration.Config{Label: apiregistration.ManagedLabel, Wanted: c.local, Changed: c.api.ResourcesChanged()}),
		}
		list = append(list, c.definitions.Controllers(c.client.CoreV1().RESTClient())...)
		for _, build := range more {
			list = append(list, build(c))
		}
		var running sync.WaitGroup
		running.Go(func() {
			if err := reconcile.Run(t.Context(), reconcile.Config{Logger: c.log, StartInformers: c.informers.Start}, list); err != nil {
				t.Error(err)
			}
		})
		running.Go(func() { c.definitions.Run(t.Context()) })
		running.Go(func() { _ = c.api.Serve(t.Context(), c.listener, nil) })
		t.Cleanup(func() {
			c.remote.CloseIdleConnections()
			running.Wait()
			c.informers.Shutdown()
			c.aggregator.Close()
			time.Sleep(time.Hour) // for the timeouts of connections
		})
		c.create("/api/v1/namespaces", `{metadata: {name: shop}}`)
		test(c)
	})
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, pki: must(pki.Open(pki.Config{Dir: t.TempDir()})), listener: bufconn.Listen(64 << 10), log: slog.New(slog.DiscardHandler)}
	c.frontProxy.Store(must(must(c.pki.Certificate(pki.FrontProxyClient())).Get()))
	own := apiclient.InProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.requested.Store(r.URL.Path, r.Method)
		c.api.ServeHTTP(w, r)
	}), &user.DefaultInfo{Name: "controller", Groups: []string{user.SystemPrivilegedGroup}})
	c.client, c.metadata, c.apiServices = must(kubernetes.NewForConfig(own)), must(metadata.NewForConfig(own)), must(apiservices.New(own))
	c.informers = informers.New(c.client, informers.Options{Informers: []informers.Informer{c.apiServices.Informer}})
	c.aggregator = must(aggregator.New(aggregator.Config{
		APIServices: c.apiServices.Informer, Services: c, Logger: c.log,
		Certificate: func() (*tls.Certificate, error) { return c.frontProxy.Load(), nil },
	}))
	store := storetest.NewMemory(t)
	c.definitions = crd.New(crd.Config{Store: store, API: func() crd.API { return c.api }, Logger: c.log})
	c.api = must(api.New(api.Config{
		Store: store, Installer: c.definitions,
		Resources:  builtin.Resources(builtin.Deps{Core: core.Deps{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}}}),
		Aggregator: c.aggregator, Authenticator: authenticator.RequestFunc(authenticate), Authorizer: authorizer.AuthorizerFunc(authorize),
		OpenAPI:  openapi.NewPublisher(openapi.Config{Builtin: must(openapi.New()), Definitions: c.definitions, Remotes: c.aggregator.OpenAPI, Logger: c.log}),
		MaxReads: 4, MaxWrites: 4, MaxMemory: 256 << 20, Logger: c.log,
	}))
	c.remote = &http.Client{
		// A deadline of bufconn can fire after it was removed, which cancels the next request on that connection.
		Transport: &http.Transport{
			DisableKeepAlives: true, ExpectContinueTimeout: time.Minute,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.listener.DialContext(ctx) },
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// authenticate takes a bearer token for the user's name.
func authenticate(r *http.Request) (*authenticator.Response, bool, error) {
	name, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return &authenticator.Response{User: &user.DefaultInfo{
		Name: name, UID: "7", Groups: []string{"staff", user.AllAuthenticated}, Extra: map[string][]string{"example.com/team": {"red"}},
	}}, ok, nil
}

// authorize allows everything to everybody except mallory.
func authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if a.GetUser().GetName() == "mallory" {
		return authorizer.DecisionNoOpinion, "", nil
	}
	return authorizer.DecisionAllow, "", nil
}

func (c *cluster) local(context.Context) (all []*apiregistrationv1.APIService, _ error) {
	for _, gv := range c.api.GroupVersions() {
		if s := apiregistration.Local(gv); s != nil {
			all = append(all, s)
		}
	}
	return all, nil
}

// DialService implements aggregator.Services.
func (c *cluster) DialService(ctx context.Context, _, name string, _ int32) (net.Conn, error) {
	l, ok := c.services.Load(name)
	if !ok {
		return nil, errors.New("connection refused")
	}
	return l.(*bufconn.Listener).DialContext(ctx)
}

// open sends a request from outside the process, as alice. header has names and values.
func (c *cluster) open(method, path, body string, header ...string) (*http.Response, error) {
	req := must(http.NewRequestWithContext(c.Context(), method, "http://skiff"+path, strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer alice")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return c.remote.Do(req)
}

// do returns the status code and the body of the response to a request.
func (c *cluster) do(method, path, body string, header ...string) string {
	resp, err := c.open(method, path, body, header...)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(data)))
}

// expect checks that got contains all of want.
func (c *cluster) expect(got string, want ...string) {
	c.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			c.Errorf("got  %.2000s\nwant %s", got, w)
		}
	}
}

// write sends an object in YAML, and waits until the cluster has reacted.
func (c *cluster) write(method, path, object, contentType string) {
	c.Helper()
	if got := c.do(method, path, string(must(yaml.YAMLToJSON([]byte(object)))), "Content-Type", contentType); got[0] != '2' {
		c.Fatalf("%s %s: %s", method, path, got)
	}
	synctest.Wait()
}

func (c *cluster) create(path, object string) {
	c.Helper()
	c.write(http.MethodPost, path, object, "application/json")
}

func (c *cluster) patch(path, object string) {
	c.Helper()
	c.write(http.MethodPatch, path, object, "application/merge-patch+json")
}

func (c *cluster) delete(path string) {
	c.Helper()
	c.write(http.MethodDelete, path, "{}", "application/json")
}

// pass lets virtual time pass.
func (c *cluster) pass(d time.Duration) {
	synctest.Sleep(d)
}

// serve starts an aggregated server for a service in the namespace shop. Like real ones, it only
// believes the identity headers of the front proxy.
func (c *cluster) serve(service string, h http.Handler) (stop func()) {
	id := pki.KubeletServing(service+".shop.svc", nil)
	id.Name = service
	l := bufconn.Listen(64 << 10)
	server := &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
	c.services.Store(service, l)
	go server.Serve(tls.NewListener(resumable{l}, &tls.Config{
		GetCertificate: must(c.pki.Certificate(id)).GetCertificate, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: c.pki.FrontProxy.Pool(),
	}))
	stop = func() {
		c.services.Delete(service)
		server.Close()
	}
	c.Cleanup(stop)
	return stop
}

// resumable is a listener whose connections time out like real ones. After bufconn's own error, TLS
// gives up the connection, and HTTP servers cause a timeout after each request.
type resumable struct{ net.Listener }

func (l resumable) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return resumableConn{conn}, err
}

type resumableConn struct{ net.Conn }

func (c resumableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if os.IsTimeout(err) {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

const (
	apiServicesPath = "/apis/apiregistration.k8s.io/v1/apiservices"
	servicesPath    = "/api/v1/namespaces/shop/services"
	slicesPath      = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices"
)

// expose creates a service with a ready endpoint.
func (c *cluster) expose(service string) {
	c.Helper()
	c.create(servicesPath, fmt.Sprintf(`{metadata: {name: %s}, spec: {ports: [{name: https, port: 443}]}}`, service))
	c.create(slicesPath, fmt.Sprintf(`{metadata: {name: %[1]s, labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv4,
  ports: [{name: https, port: 8443}], endpoints: [{addresses: [10.42.0.5]}]}`, service))
}

// register creates the APIService for a group version.
func (c *cluster) register(groupVersion, service string) {
	c.Helper()
	gv := must(schema.ParseGroupVersion(groupVersion))
	c.create(apiServicesPath, string(must(yaml.Marshal(map[string]any{
		"metadata": map[string]any{"name": apiregistration.Name(gv)},
		"spec": apiregistrationv1.APIServiceSpec{
			Group: gv.Group, Version: gv.Version, GroupPriorityMinimum: 100, VersionPriority: 100,
			Service: &apiregistrationv1.ServiceReference{Namespace: "shop", Name: service}, CABundle: c.pki.Kubelet.PEM(),
		},
	}))))
}

// install starts a server for a group version, and registers it. resources are the items of its
// discovery document.
func (c *cluster) install(groupVersion, service, resources string, mux *http.ServeMux) (stop func()) {
	c.Helper()
	mux.Handle("GET /apis/"+groupVersion, answer(`{"kind":"APIResourceList","apiVersion":"v1","groupVersion":"`+groupVersion+`","resources":[`+resources+`]}`))
	stop = c.serve(service, mux)
	c.expose(service)
	c.register(groupVersion, service)
	return stop
}

// answer is a handler that always sends the same JSON.
type answer string

func (a answer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, a)
}

// hang is a handler that never answers.
func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
