package crd

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// TestPathsStayInTheirResource checks that a name or namespace does not lead to another resource of the group
// (CVE-2022-3162), and that a cluster-scoped resource is not served in a namespace (CVE-2019-11247).
func TestPathsStayInTheirResource(t *testing.T) {
	s := newServer(t)
	s.must("POST", definitions, `{metadata: {name: vaults.example.com}, spec: {group: example.com, scope: Cluster, names: {plural: vaults, kind: Vault}, `+onlyV1+`}}`)
	s.define(onlyV1)
	const group = "/apis/example.com/v1"
	s.must("POST", group+"/vaults", `{apiVersion: example.com/v1, kind: Vault, metadata: {name: a}, code: hidden}`)
	if _, body := s.do("GET", group+"/vaults", ""); !strings.Contains(body, "hidden") {
		t.Fatalf("the vaults are %s", body)
	}
	paths := []string{group + "/namespaces/default/vaults", group + "/namespaces/default/vaults/a"}
	for _, up := range []string{"..", "../vaults", "../vaults.example.com", "../../vaults/a", "../../vaults.example.com/a"} {
		up = strings.ReplaceAll(url.PathEscape(up), "..", "%2e%2e")
		paths = append(paths, group+"/namespaces/"+up+"/widgets", widgets("v1")+"/"+up,
			group+"/widgets?fieldSelector=metadata.namespace="+up, widgets("v1")+"?fieldSelector=metadata.name="+up)
	}
	for _, path := range paths {
		if code, body := s.do(http.MethodGet, path, ""); strings.Contains(body, "hidden") {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
}

// TestColumnWithRange checks that rows do not share the state of a path, which the keyword range changes (CVE-2026-124275).
func TestColumnWithRange(t *testing.T) {
	_, row := printer([]column{{Name: "Color", Type: "string", JSONPath: ".color}{range .parts[*]}{.name}{end"}})
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			color := fmt.Sprint("color", i)
			obj := &unstructured.Unstructured{Object: map[string]any{"color": color, "parts": []any{map[string]any{"name": "a"}}}}
			for range 1000 {
				if got := row(obj)[1]; got != color {
					t.Errorf("the cell is %v, want %s", got, color)
					return
				}
			}
		})
	}
	wg.Wait()
}
