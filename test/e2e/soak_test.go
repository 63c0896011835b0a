package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/runtime/instance"
	"skiff/test/e2e/host"
)

const podsPerTenant = 10

// TestSoak creates and deletes $SKIFF_SOAK pods with namespaces, claims, Services and custom resources. Five minutes later, the
// server must hold little more than after the first namespace.
func TestSoak(t *testing.T) {
	pods, _ := strconv.Atoi(os.Getenv("SKIFF_SOAK"))
	if pods == 0 {
		t.Skip("make soak runs this test")
	}
	h := host.New(t, host.Config{})
	h.Start()
	time.Sleep(30 * time.Second) // until the memory of the start is released
	t.Logf("before the first pod: %v", holdings(t, h))
	h.ImportBox()
	cfg := h.RESTConfig()
	cfg.QPS = -1
	s := soak{kubernetes.NewForConfigOrDie(cfg).RESTClient()}
	if err := s.create(t.Context(), "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{metadata: {name: notes.example.com}, spec: {
		group: example.com, scope: Namespaced, names: {kind: Note, plural: notes},
		versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`); err != nil {
		t.Fatal(err)
	}
	h.Kubectl("wait", "--for=condition=Established", "crd/notes.example.com")
	s.churn(t, 0, 1)
	time.Sleep(30 * time.Second)
	before, network := holdings(t, h), h.State()

	s.churn(t, 1, 1+pods/podsPerTenant)
	t.Logf("at the end of the load: %v", holdings(t, h))
	// Thousands of volumes take longer than other commands may.
	if r := h.Finish(h.Command(t.Context(), "skiff", "volume", "purge", "--all", "--yes")); r.Code != 0 {
		t.Errorf("purge: %s", r.Stderr)
	}
	time.Sleep(5 * time.Minute)
	after := holdings(t, h)
	t.Logf("new in the network namespace: %q", h.State().Minus(network))
	for what, most := range map[string]int{
		"anonymous KiB": before["anonymous KiB"] * 3 / 2, "goroutines": before["goroutines"] + 20, "descriptors": before["descriptors"] + 10,
		"links, routes and rules": before["links, routes and rules"] + 3*podsPerTenant, // a chain for each number of endpoints
		"files":                   before["files"] + 20 + 254,                          // which pod had each of the node's addresses last
		"disk KiB":                before["disk KiB"] + 128<<10,                        // the Raft log, and free pages of databases
	} {
		if t.Logf("%s: %d at the start, %d now", what, before[what], after[what]); after[what] > most {
			t.Errorf("%s: %d, want at most %d", what, after[what], most)
		}
	}
	if held := h.HeldByPods(); len(held) > 0 {
		t.Errorf("processes, mounts or cgroups are left:\n%s", strings.Join(held, "\n"))
	}
}

// holdings measures what a server holds.
func holdings(t *testing.T, h *host.Host) map[string]int {
	number := func(text, pattern string) int {
		return sure(strconv.Atoi(regexp.MustCompile(pattern).FindStringSubmatch(text)[1]))
	}
	du := func(unit string) int {
		return number(h.Run("du", "-sc", unit, h.DataDir, instance.Of(h.DataDir).RunDir()).Stdout, `(\d+)\s+total`)
	}
	anonymous, metrics := memory(t, h.PID(), "RssAnon"), h.Kubectl("get", "--raw", "/metrics")
	// These tell a leak from fragmentation.
	t.Log(regexp.MustCompile(`(?m)^go_memstats_(heap_alloc|heap_inuse|stack_sys|gc_sys|mspan_sys)_bytes .*`).FindAllString(metrics, -1))
	return map[string]int{
		"anonymous KiB":           anonymous,
		"descriptors":             len(sure(os.ReadDir(fmt.Sprintf("/proc/%d/fd", h.PID())))),
		"goroutines":              number(metrics, `\ngo_goroutines (\d+)`),
		"links, routes and rules": len(h.State()),
		"files":                   du("--inodes"),
		"disk KiB":                du("-k"),
	}
}

type soak struct{ api rest.Interface }

func (s soak) churn(t *testing.T, from, to int) {
	g, ctx := errgroup.WithContext(t.Context())
	g.SetLimit(4)
	for i := from; i < to && ctx.Err() == nil; i++ {
		if i%100 == 0 {
			t.Logf("%s: %d pods", time.Now().Format(time.TimeOnly), i*podsPerTenant)
		}
		g.Go(func() error { return s.tenant(ctx, fmt.Sprint("tenant-", i)) })
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

// tenant creates a namespace with an application, waits until that runs, and deletes it.
func (s soak) tenant(ctx context.Context, name string) error {
	in := "/v1/namespaces/" + name
	for _, object := range [][2]string{
		{"/api/v1/namespaces", `{metadata: {name: ` + name + `}}`},
		{"/apis/example.com" + in + "/notes", `{apiVersion: example.com/v1, kind: Note, metadata: {name: app}}`},
		{"/api" + in + "/secrets", `{metadata: {name: app}, stringData: {password: ` + name + `}}`},
		{"/api" + in + "/services", `{metadata: {name: app}, spec: {selector: {app: app}, ports: [{port: 80}]}}`},
		{"/api" + in + "/persistentvolumeclaims", `{metadata: {name: app}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}`},
		{"/apis/apps" + in + "/deployments", fmt.Sprintf(`{metadata: {name: app}, spec: {replicas: %d, selector: {matchLabels: {app: app}}, template: {
			metadata: {labels: {app: app}}, spec: {volumes: [{name: data, persistentVolumeClaim: {claimName: app}}], containers: [{
			name: app, image: %q, command: [sh, -c, "trap exit TERM; sleep 1000 & wait"], envFrom: [{secretRef: {name: app}}],
			volumeMounts: [{name: data, mountPath: /data}]}]}}}}`, podsPerTenant, host.BoxImage)},
	} {
		if err := s.create(ctx, object[0], object[1]); err != nil {
			return err
		}
	}
	if err := s.await(ctx, "/apis/apps"+in+"/deployments/app", func(body string, _ error) bool {
		return strings.Contains(body, fmt.Sprint(`"readyReplicas":`, podsPerTenant))
	}); err != nil {
		return err
	}
	if err := s.api.Delete().AbsPath("/api" + in).Do(ctx).Error(); err != nil {
		return err
	}
	return s.await(ctx, "/api"+in, func(_ string, err error) bool { return apierrors.IsNotFound(err) })
}

func (s soak) create(ctx context.Context, path, yaml string) error {
	return s.api.Post().AbsPath(path).SetHeader("Content-Type", "application/yaml").Body([]byte("---\n" + yaml)).Do(ctx).Error()
}

func (s soak) await(ctx context.Context, path string, done func(body string, err error) bool) error {
	var body []byte
	if err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, 10*time.Minute, false, func(ctx context.Context) (_ bool, err error) {
		body, err = s.api.Get().AbsPath(path).DoRaw(ctx)
		return done(string(body), err), nil
	}); err != nil {
		return fmt.Errorf("wait for %s: %w: %s", path, err, body)
	}
	return nil
}
