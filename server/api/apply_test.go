package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/admission"
	"skiff/server/api"
	"skiff/store/storetest"
)

// write sends a request to a handler, as a server-side apply if the method is PATCH.
func write(t testing.TB, h http.Handler, method, path, body string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path+"?fieldManager=test", strings.NewReader(body))
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/apply-patch+yaml")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func configuration(data string) string {
	return `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":` + data + `}`
}

func written(t *testing.T, w *httptest.ResponseRecorder) (c corev1.ConfigMap) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &c); err != nil || w.Code >= 300 {
		t.Fatalf("%d %.300s", w.Code, w.Body)
	}
	return c
}

// mutator is an admission plugin that changes config maps.
type mutator func(*corev1.ConfigMap)

func (mutator) Name() string { return "Mutator" }

func (m mutator) Admit(_ context.Context, a *admission.Attributes) error {
	m(a.Object.(*corev1.ConfigMap))
	return nil
}

func TestApplyNeedsPermissionToCreate(t *testing.T) {
	mayCreate := false
	f := newFixture(t, func(c *api.Config) {
		c.Authorizer = authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
			if a.GetVerb() == "create" && !mayCreate {
				return authorizer.DecisionDeny, "", nil
			}
			return authorizer.DecisionAllow, "", nil
		})
	})
	for _, want := range []int{http.StatusForbidden, http.StatusCreated, http.StatusOK} {
		mayCreate = want == http.StatusCreated
		if w := write(t, f.server, http.MethodPatch, configMapsPath+"/a", configuration(`{}`)); w.Code != want {
			t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
		}
	}
}

// TestApplyAfterAnotherWrite makes an apply start again, for which it has to decode its configuration anew.
func TestApplyAfterAnotherWrite(t *testing.T) {
	var f *fixture
	interfere := false
	f = newFixture(t, func(c *api.Config) {
		c.Admission = []admission.Plugin{mutator(func(*corev1.ConfigMap) {
			if interfere {
				interfere = false
				written(t, write(t, f.server, http.MethodPut, configMapsPath+"/a", configuration(`{"b":"2"}`)))
			}
		})}
	})
	written(t, write(t, f.server, http.MethodPost, configMapsPath, configuration(`{}`)))
	interfere = true
	if got := written(t, write(t, f.server, http.MethodPatch, configMapsPath+"/a", configuration(`{"a":"1"}`))).Data; got["a"] != "1" || got["b"] != "2" {
		t.Errorf("got %v, want the data of both writes", got)
	}
}

func TestAdmissionCannotBreakManagedFields(t *testing.T) {
	f := newFixture(t, func(c *api.Config) {
		c.Admission = admission.Chain{mutator(func(c *corev1.ConfigMap) {
			c.Data["added"], c.ManagedFields = "1", []metav1.ManagedFieldsEntry{{Manager: "broken"}}
		})}
	})
	w := write(t, f.server, http.MethodPost, configMapsPath, configuration(`{"k":"1"}`))
	if e := written(t, w).ManagedFields; len(e) != 1 || e[0].FieldsV1.GetRawString() != `{"f:data":{".":{},"f:k":{}}}` {
		t.Errorf("got %v, want only the client's field", e)
	}
	if got := w.Header().Get("Warning"); !strings.Contains(got, "invalid state after admission") {
		t.Errorf("got warning %q", got)
	}
}

func TestApplyThatAdmissionUndoesIsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, err := api.New(api.Config{
			Store: storetest.NewMemory(t), Resources: testResources(),
			Admission: admission.Chain{mutator(func(c *corev1.ConfigMap) { c.Data["k"] = "admitted" })},
		})
		if err != nil {
			t.Fatal(err)
		}
		first := write(t, srv, http.MethodPatch, configMapsPath+"/a", configuration(`{"k":"1"}`))
		time.Sleep(time.Minute)
		if again := write(t, srv, http.MethodPatch, configMapsPath+"/a", configuration(`{"k":"1"}`)); again.Body.String() != first.Body.String() {
			t.Errorf("got %s, want %s", again.Body, first.Body)
		}
	})
}

func TestUndoneApplyAddsNoTime(t *testing.T) {
	srv, err := api.New(api.Config{
		Store: storetest.NewMemory(t), Resources: testResources(),
		Admission: admission.Chain{mutator(func(c *corev1.ConfigMap) { c.Data["k"] = "admitted" })},
	})
	if err != nil {
		t.Fatal(err)
	}
	written(t, write(t, srv, http.MethodPost, configMapsPath, configuration(`{"other":"1"}`)))
	// This changes nothing, so its entry has no time.
	first := write(t, srv, http.MethodPatch, configMapsPath+"/a", configuration(`{"k":"admitted"}`))
	if again := write(t, srv, http.MethodPatch, configMapsPath+"/a", configuration(`{"k":"1"}`)); again.Body.String() != first.Body.String() {
		t.Errorf("got %s, want %s", again.Body, first.Body)
	}
}

// keys returns a JSON object with n keys in descending order.
func keys(prefix string, n int) string {
	var b strings.Builder
	for i := n; i > 0; i-- {
		fmt.Fprintf(&b, `,"%s%06d":""`, prefix, i)
	}
	return "{" + b.String()[1:] + "}"
}

func TestTooLargeWithManagedFields(t *testing.T) {
	f, body := newFixture(t, nil), configuration(keys(strings.Repeat("k", 200), 5000))
	if w := write(t, f.server, http.MethodPatch, configMapsPath+"/a", body); w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("apply: got %d, want 413", w.Code)
	}
	written(t, write(t, f.server, http.MethodPost, configMapsPath, configuration(`{"k":"1"}`)))
	if c := written(t, write(t, f.server, http.MethodPut, configMapsPath+"/a", body)); c.ManagedFields != nil {
		t.Error("the update kept the managed fields")
	}
}

// TestCostOfApply measures the CPU time of hostile bodies, applied to an object with many keys.
func TestCostOfApply(t *testing.T) {
	f := newFixture(t, nil)
	written(t, write(t, f.server, http.MethodPatch, configMapsPath+"/a", configuration(keys("a", 40_000))))
	for name, c := range map[string]struct {
		body string
		want int
	}{
		"other keys":  {configuration(keys("b", 200_000)), 413},
		"wrong types": {configuration(strings.ReplaceAll(keys("b", 200_000), `""`, "1")), 413},
		"duplicates":  {`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"finalizers":[` + strings.Repeat(`"a",`, 700_000) + `"a"]}}`, 413},
		"nesting":     {configuration(strings.Repeat(`{"a":`, 5000) + "1" + strings.Repeat("}", 5000)), 400},
		"aliases":     {"a: &a " + strings.Repeat("x", 2<<20) + "\nb: [" + strings.Repeat("*a,", 50_000) + "]", 400},
		"one value":   {configuration(strings.Replace(keys("a", 40_000), `""`, `"x"`, 1)), 200},
	} {
		before := processorTime(t)
		w := write(t, f.server, http.MethodPatch, configMapsPath+"/a", c.body)
		used := processorTime(t) - before
		if t.Log(name, used); w.Code != c.want || used > 10*time.Second {
			t.Errorf("%s: got %d after %v, want %d: %.200s", name, w.Code, used, c.want, w.Body)
		}
	}
}
