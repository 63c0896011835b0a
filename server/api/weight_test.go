package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	own "skiff/internal/kube/identity"
	"skiff/server/admission"
	"skiff/server/api"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
	"skiff/store"
)

func manyKeys(prefix string, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(`"%s%d":""`, prefix, i)
	}
	return "{" + strings.Join(list, ",") + "}"
}

func TestHeavyBodies(t *testing.T) {
	f := newFuzzed(t)
	const pod, seed = "/api/v1/namespaces/default/pods", "/api/v1/namespaces/default/pods/seed"
	items := "[{}" + strings.Repeat(",{}", 30_000) + "]"
	object := `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"seed"},"spec":{"containers":` + items + `}}`
	// Each duplicate is an error that begins with the key.
	duplicates := `{"` + strings.Repeat("k", 1<<20) + `":{"a":1` + strings.Repeat(`,"a":1`, 100) + `}}`
	for _, c := range []struct{ method, path, typ, body string }{
		{http.MethodPatch, seed, "application/merge-patch+json", duplicates},
		{http.MethodPatch, seed, "application/strategic-merge-patch+json", duplicates},
		{http.MethodPatch, seed, "application/json-patch+json", `[{"op":"test","path":"/spec","value":` + duplicates + `}]`},
		{http.MethodPost, pod, "application/json", object},
		{http.MethodPost, pod, "application/yaml", "spec:\n containers:\n" + strings.Repeat(" - a:\n", 100_000)},
		{http.MethodPut, seed + "/status", "application/json", object},
		{http.MethodPatch, seed, "application/merge-patch+json", object},
		{http.MethodPatch, seed, "application/strategic-merge-patch+json", object},
		{http.MethodPatch, seed, "application/json-patch+json", `[{"op":"replace","path":"/spec/containers","value":` + items + `}]`},
		{http.MethodPatch, seed + "?fieldManager=a", "application/apply-patch+yaml", object},
	} {
		if code, text := do(t, f, c.method, c.path, c.body, "Content-Type", c.typ); code != http.StatusRequestEntityTooLarge || !strings.Contains(text, "too many items") {
			t.Errorf("%s %s: %d %.200s", c.method, c.typ, code, text)
		}
	}
}

func TestObjectsDoNotGrowTooHeavy(t *testing.T) {
	f := newFuzzed(t)
	for i, want := range []int{http.StatusOK, http.StatusRequestEntityTooLarge} {
		patch := `{"data":` + manyKeys(fmt.Sprint(i, "-"), 30_000) + `}`
		if code, text := do(t, f, http.MethodPatch, maps+"/seed", patch, "Content-Type", "application/strategic-merge-patch+json"); code != want {
			t.Errorf("patch %d: %d %.200s", i, code, text)
		}
	}
}

// TestHeavyObjectOfEarlierVersion checks that it can be deleted, even with a finalizer.
func TestHeavyObjectOfEarlierVersion(t *testing.T) {
	f := newFuzzed(t)
	old := configMap("old")
	old.UID, old.Finalizers = "u", []string{"example.com/a"}
	for i := range 60_000 {
		old.Data[fmt.Sprint(i)] = ""
	}
	value, _ := old.Marshal()
	if _, err := f.store.Txn(t.Context(), store.Op{Key: "configmaps/default/old", Value: value}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		method, typ, body string
		want              int
	}{
		{http.MethodDelete, "application/json", "", http.StatusOK},
		{http.MethodPatch, "application/merge-patch+json", `{"metadata":{"finalizers":null}}`, http.StatusOK},
		{http.MethodGet, "application/json", "", http.StatusNotFound},
	} {
		if code, text := do(t, f, step.method, maps+"/old", step.body, "Content-Type", step.typ); code != step.want {
			t.Fatalf("%s: %d %.200s", step.method, code, text)
		}
	}
}

// TestAllowances runs in virtual time, because a count of the objects that takes long postpones the next one.
func TestAllowances(t *testing.T) { synctest.Test(t, testAllowances) }

func testAllowances(t *testing.T) {
	const size = 100 << 10
	configure := func(c *api.Config) {
		c.Resources = builtin.Resources(builtin.Deps{})
		c.Allowances = []registry.Allowance{
			{What: "Secrets", Resources: []schema.GroupResource{{Resource: "secrets"}}, Bytes: 2 * size}, {What: "objects", Bytes: 33 * size},
		}
	}
	one := newFixture(t, configure)
	other := newFixture(t, func(c *api.Config) { configure(c); c.Store = one.store })
	client := kubernetes.NewForConfigOrDie(one.local).CoreV1()
	create := func(f *fixture, namespace, name string) error {
		c := configMap(name, "a", strings.Repeat("x", size))
		c.Namespace = namespace
		_, err := kubernetes.NewForConfigOrDie(f.local).CoreV1().ConfigMaps(namespace).Create(t.Context(), c, metav1.CreateOptions{})
		return err
	}
	expect := func(what string, err error, full bool) {
		t.Helper()
		if full != apierrors.IsForbidden(err) || !full && err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	var created atomic.Int32
	var writers sync.WaitGroup
	for i := range 100 {
		writers.Go(func() {
			if create(one, "a", fmt.Sprint("parallel-", i)) == nil {
				created.Add(1)
			}
		})
	}
	writers.Wait()
	for create(one, "a", fmt.Sprint("serial-", created.Load())) == nil && created.Add(1) < 100 {
	}
	if created.Load() != 32 {
		t.Fatalf("%d objects were created, want 32", created.Load())
	}
	_, _ = create(other, "a", "unnoticed-1"), create(other, "a", "unnoticed-2")
	expect("another server, after a sixteenth", create(other, "a", "noticed"), true)
	expect("another namespace", create(one, "b", "x"), false)
	_, err := client.Secrets("a").Create(t.Context(), &corev1.Secret{Name: "x"}, metav1.CreateOptions{})
	expect("another allowance", err, false)

	list, err := client.ConfigMaps("a").List(t.Context(), metav1.ListOptions{})
	expect("list", err, false)
	for _, step := range []struct {
		size int
		full bool
	}{{2 * size, false}, {10 * size, true}, {1, false}} {
		c := configMap(list.Items[0].Name, "a", strings.Repeat("x", step.size))
		c.Namespace = "a"
		_, err = client.ConfigMaps("a").Update(t.Context(), c, metav1.UpdateOptions{})
		expect(fmt.Sprint("an update to ", step.size), err, step.full)
	}
	for _, c := range list.Items[:4] {
		expect("delete", kubernetes.NewForConfigOrDie(other.local).CoreV1().ConfigMaps("a").Delete(t.Context(), c.Name, metav1.DeleteOptions{}), false)
	}
	expect("after deletions on another server", create(one, "a", "again"), false)
	for i := range 40 {
		expect("kube-system", create(one, metav1.NamespaceSystem, fmt.Sprint("c", i)), false)
	}
}

// TestPatchesAreChargedByTheirObject holds one small patch of a large object in admission, and sends another.
func TestPatchesAreChargedByTheirObject(t *testing.T) {
	hold := &holder{arrived: make(chan struct{}), release: make(chan struct{})}
	f := newFixture(t, func(c *api.Config) {
		c.MaxMemory, c.Authenticator, c.Admission = 8<<20, authenticator.RequestFunc(bearer), admission.Chain{hold}
	})
	value, _ := configMap("large", "a", strings.Repeat("x", 1<<20)).Marshal()
	if _, err := f.store.Txn(t.Context(), store.Op{Key: "configmaps/default/large", Value: value}); err != nil {
		t.Fatal(err)
	}
	patch := func(want int) {
		code, text := do(t, f, http.MethodPatch, maps+"/large", `{}`, "Content-Type", "application/strategic-merge-patch+json", "Authorization", "Bearer u")
		if code != want {
			t.Errorf("got %d, want %d: %.200s", code, want, text)
		}
	}
	var first sync.WaitGroup
	first.Go(func() { patch(http.StatusOK) })
	select {
	case <-hold.arrived:
		patch(http.StatusTooManyRequests)
	case <-testContext(t).Done():
	}
	close(hold.release)
	first.Wait()
}

// holder keeps the first write waiting.
type holder struct {
	arrived, release chan struct{}
	used             atomic.Bool
}

func (*holder) Name() string { return "Holder" }

func (h *holder) Admit(context.Context, *admission.Attributes) error {
	if !h.used.Swap(true) {
		close(h.arrived)
		<-h.release
	}
	return nil
}

// TestErrorsForControllers checks that what a controller may copy into a status is short.
func TestErrorsForControllers(t *testing.T) {
	f := newFixture(t, func(c *api.Config) { c.Resources = builtin.Resources(builtin.Deps{}) })
	controller := kubernetes.NewForConfigOrDie(apiclient.InProcess(f.server, own.Account("job-controller")))
	_, err := controller.CoreV1().ConfigMaps("default").Create(t.Context(), configMap("a", strings.Repeat("ü", 10_000), ""), metav1.CreateOptions{})
	if !apierrors.IsInvalid(err) || len(err.Error()) > 3<<10 {
		t.Errorf("%d bytes: %.200v", len(fmt.Sprint(err)), err)
	}
}
