package encryption_test

import (
	"bytes"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"skiff/server/api"
	"skiff/server/extensions/crd/crdtest"
	"skiff/server/registry/builtin"
	"skiff/store"
)

// TestCustomResources encrypts a resource that is defined later, and its definition.
func TestCustomResources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t, newShelf(t, "a"), "a")
		keys := b.lead(t, "vaults.example.com", "*.apiextensions.k8s.io")
		srv, _ := crdtest.NewServer(t, api.Config{Store: keys.Store(), Resources: builtin.Resources(builtin.Deps{})})
		for _, r := range []struct{ method, path, body string }{
			{"POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata": {"name": "vaults.example.com"}, "spec": {
				"group": "example.com", "scope": "Cluster", "names": {"plural": "vaults", "kind": "Vault"}, "versions": [{"name": "v1", "served": true, "storage": true,
				"schema": {"openAPIV3Schema": {"type": "object", "properties": {"treasure": {"type": "string"}}}}}]}}`},
			{"POST", "/apis/example.com/v1/vaults", `{"apiVersion": "example.com/v1", "kind": "Vault", "metadata": {"name": "a", "labels": {"a": "b"}}, "treasure": "gold"}`},
			{"GET", "/apis/example.com/v1/vaults?labelSelector=a", ""},
		} {
			w := httptest.NewRecorder()
			srv.ServeHTTP(w, httptest.NewRequest(r.method, r.path, strings.NewReader(r.body)))
			if w.Code > 299 || !strings.Contains(w.Body.String(), `"treasure"`) {
				t.Fatalf("%s %s: %d %s", r.method, r.path, w.Code, w.Body)
			}
			synctest.Wait()
		}
		list, err := b.List(t.Context(), "", store.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range list.Items {
			if bytes.Contains(item.Value, []byte("treasure")) {
				t.Errorf("%s is not encrypted", item.Key)
			}
		}
	})
}
