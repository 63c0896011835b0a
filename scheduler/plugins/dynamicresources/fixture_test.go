package dynamicresources_test

import (
	"context"
	"errors"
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

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/scheduler"
	"skiff/server/api"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/resourceclaim"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store/storetest"
)

// cluster is the real API server, the scheduler and the controller of claims, in virtual time. It has the
// nodes a and b, and the class gpu.
type cluster struct {
	t      *testing.T
	config *rest.Config
	client kubernetes.Interface
	// stopScheduler returns when the scheduler has stopped.
	stopScheduler func()

	mu sync.Mutex
	// intercept, if not nil, handles the scheduler's requests. send passes one to the API server.
	intercept func(r *http.Request, send func() (*http.Response, error)) (*http.Response, error)
	requests  []string
	events    []string
}

func run(t *testing.T, test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		server, err := api.New(api.Config{
			Store:     storetest.NewMemory(t),
			Resources: builtin.Resources(builtin.Deps{Core: core.Deps{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}}}),
		})
		if err != nil {
			t.Fatal(err)
		}
		c := &cluster{t: t, config: apiclient.InProcess(server, &user.DefaultInfo{Name: "test", Groups: []string{user.SystemPrivilegedGroup}})}
		c.client = kubernetes.NewForConfigOrDie(c.config)
		c.create("namespaces", `metadata: {name: default}`)
		c.node("a", "")
		c.node("b", "")
		c.create("deviceclasses", `{metadata: {name: gpu}, spec: {extendedResourceName: example.com/gpu}}`)
		c.startScheduler()
		c.startController()
		test(c)
	})
}

// background runs f until the test ends or stop is called.
func (c *cluster) background(factory informers.Factory, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := f(ctx); err != nil {
			c.t.Error(err)
		}
	})
	stop = func() { cancel(); wg.Wait(); factory.Shutdown() }
	c.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func (c *cluster) startScheduler() {
	config := controllertest.Enforce(c.t, c.config, identity.Scheduler)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return transport{c, next} })
	client := kubernetes.NewForConfigOrDie(config)
	factory := informers.New(client, informers.Options{})
	s, err := scheduler.New(scheduler.Config{Client: client, Informers: factory, Recorder: c})
	c.must(nil, err)
	factory.Nodes().Informer()
	factory.Pods().Informer()
	c.stopScheduler = c.background(factory, func(ctx context.Context) error { factory.Start(ctx); return s.Run(ctx) })
	settle() // until it has noticed that its informers have synced
}

func (c *cluster) startController() {
	factory := informers.New(c.client, informers.Options{})
	controller, err := resourceclaim.New(c.client, factory, &record.FakeRecorder{})
	c.must(nil, err)
	c.background(factory, func(ctx context.Context) error {
		return reconcile.Run(ctx, reconcile.Config{Logger: slog.New(slog.DiscardHandler), StartInformers: factory.Start}, []reconcile.Controller{controller})
	})
}

type transport struct {
	*cluster
	next http.RoundTripper
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.mu.Lock()
	intercept := t.intercept
	t.requests = append(t.requests, r.URL.Path)
	t.mu.Unlock()
	send := func() (*http.Response, error) { return t.next.RoundTrip(r) }
	if intercept == nil {
		return send()
	}
	return intercept(r, send)
}

func (c *cluster) setIntercept(f func(*http.Request, func() (*http.Response, error)) (*http.Response, error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.intercept = f
}

// fail makes the scheduler's writes to paths with this suffix fail, after their effect if executed is true.
func (c *cluster) fail(suffix string, executed bool) {
	c.setIntercept(func(r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		if r.Method == http.MethodGet || !strings.HasSuffix(r.URL.Path, suffix) {
			return send()
		}
		if executed {
			if response, err := send(); err == nil {
				response.Body.Close()
			}
		}
		return nil, errors.New("injected fault")
	})
}

// Eventf implements scheduler.Recorder.
func (c *cluster) Eventf(o runtime.Object, _, reason, _, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, o.(*corev1.Pod).Name+" "+reason+": "+fmt.Sprintf(format, args...))
}

func (c *cluster) recorded(list *[]string, part string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(*list, func(s string) bool { return strings.Contains(s, part) })
}

func (c *cluster) must(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) request(verb, resource string) *rest.Request {
	client := c.client.ResourceV1().RESTClient()
	if resource == "pods" || resource == "nodes" || resource == "namespaces" {
		client = c.client.CoreV1().RESTClient()
	}
	return client.Verb(verb).Resource(resource).NamespaceIfScoped("default", resource == "pods" || strings.HasPrefix(resource, "resourceclaim"))
}

func (c *cluster) json(text string) []byte {
	c.t.Helper()
	data, err := yaml.YAMLToJSONStrict([]byte(text))
	c.must(nil, err)
	return data
}

func (c *cluster) create(resource, text string) {
	c.t.Helper()
	request := c.request(http.MethodPost, resource).Param("fieldValidation", "Strict").SetHeader("Content-Type", runtime.ContentTypeJSON)
	c.must(nil, request.Body(c.json(text)).Do(c.t.Context()).Error())
	synctest.Wait()
}

func (c *cluster) patchStatus(resource, name, status string) {
	c.t.Helper()
	request := c.request(http.MethodPatch, resource).Name(name).SubResource("status").SetHeader("Content-Type", string(types.MergePatchType))
	c.must(nil, request.Body(c.json("status: "+status)).Do(c.t.Context()).Error())
}

func (c *cluster) delete(resource, name string) {
	c.t.Helper()
	c.must(nil, c.request(http.MethodDelete, resource).Name(name).Param("gracePeriodSeconds", "0").Do(c.t.Context()).Error())
}

func (c *cluster) node(name, allocatable string) {
	c.t.Helper()
	c.create("nodes", fmt.Sprintf(`{metadata: {name: %s, labels: {name: %[1]s}}, status: {capacity: {pods: 100, %s}}}`, name, allocatable))
}

// slice publishes devices for a node, in a pool of its name.
func (c *cluster) slice(node, devices string) {
	c.t.Helper()
	c.create("resourceslices", fmt.Sprintf(`{metadata: {name: %s}, spec: {driver: example.com, nodeName: %[1]s, pool: {name: %[1]s, resourceSliceCount: 1}, devices: [%s]}}`, node, devices))
}

const oneGPU = `exactly: {deviceClassName: gpu}`

func (c *cluster) claim(name, request string) {
	c.t.Helper()
	c.create("resourceclaims", fmt.Sprintf(`{metadata: {name: %s}, spec: {devices: {requests: [{name: r, %s}]}}}`, name, request))
}

// pod creates a pod that uses a claim. spec has further fields.
func (c *cluster) pod(name, claim string, spec ...string) {
	c.t.Helper()
	c.create("pods", fmt.Sprintf(`{metadata: {name: %s}, spec: {containers: [{name: c, image: i}], resourceClaims: [{name: e, resourceClaimName: %s}], %s}}`, name, claim, strings.Join(spec, ", ")))
}

func (c *cluster) podWithLimits(name, limits string, spec ...string) {
	c.t.Helper()
	c.create("pods", fmt.Sprintf(`{metadata: {name: %s}, spec: {containers: [{name: c, image: i, resources: {limits: {%s}}}], %s}}`, name, limits, strings.Join(spec, ", ")))
}

// settle waits for longer than the scheduler's backoff, but not for its periodic retry, so that a missing
// queueing hint fails a test.
func settle() {
	synctest.Sleep(15 * time.Second)
}

func (c *cluster) getPod(name string) *corev1.Pod {
	c.t.Helper()
	pod, err := c.client.CoreV1().Pods("default").Get(c.t.Context(), name, metav1.GetOptions{})
	c.must(nil, err)
	return pod
}

func (c *cluster) wantNode(pod, node string) {
	c.t.Helper()
	settle()
	if p := c.getPod(pod); p.Spec.NodeName != node {
		c.t.Fatalf("pod %s is on %q, want %q: %v", pod, p.Spec.NodeName, node, p.Status.Conditions)
	}
}

func (c *cluster) wantPending(pod, message string) {
	c.t.Helper()
	c.wantNode(pod, "")
	if got := c.getPod(pod).Status.Conditions; len(got) != 1 || !strings.Contains(got[0].Message, message) {
		c.t.Fatalf("pod %s has %v, want %q", pod, got, message)
	}
}

// wantClaims compares the claims with lines of the form "name: devices for pods". A claim that a pod owns
// has the pod's name with a star.
func (c *cluster) wantClaims(want ...string) {
	c.t.Helper()
	synctest.Wait()
	list, err := c.client.ResourceV1().ResourceClaims("default").List(c.t.Context(), metav1.ListOptions{})
	c.must(nil, err)
	var got []string
	for i := range list.Items {
		got = append(got, describe(&list.Items[i]))
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("got claims %q, want %q", got, want)
	}
}

func describe(claim *resourcev1.ResourceClaim) string {
	text := claim.Name + ":"
	if owner := metav1.GetControllerOf(claim); owner != nil {
		text = owner.Name + "*:"
	}
	if a := claim.Status.Allocation; a != nil {
		for _, d := range a.Devices.Results {
			text += " " + d.Pool + "/" + d.Device
		}
		if !slices.Contains(claim.Finalizers, resourcev1.Finalizer) {
			text += " without finalizer"
		}
	}
	var pods []string
	for _, consumer := range claim.Status.ReservedFor {
		pods = append(pods, consumer.Name)
	}
	if slices.Sort(pods); len(pods) > 0 {
		text += " for " + strings.Join(pods, " ")
	}
	return text
}
