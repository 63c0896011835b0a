package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/registry"
)

// TestCost creates objects of all kinds, each with one list or map of a thousand elements, to find
// defaulting and validation code with quadratic run time. It limits the allocations, and how the CPU time grows.
// SKIFF_COST=50000 uses lists that are as long as the API allows, up to that length.
func TestCost(t *testing.T) {
	const noticeable = time.Second
	length := 1000
	if n, err := strconv.Atoi(os.Getenv("SKIFF_COST")); err == nil {
		length = n
	}
	f := newFuzzed(t)
	seen := map[string]bool{}
	for _, r := range creatable() {
		mostBytes := uint64(200 << 20)
		if length > 1000 && (strings.HasSuffix(r.Kind, "AdmissionPolicy") || r.Kind == "CustomResourceDefinition") {
			// Upstream's libraries compile or validate each element. Only administrators may create these.
			mostBytes *= 3
		}
		typ := reflect.TypeOf(r.Versions[0].New()).Elem()
		for _, path := range lists(typ, nil, nil, seen) {
			for n, code := length, http.StatusRequestEntityTooLarge; code == http.StatusRequestEntityTooLarge; n /= 2 {
				body, name := withLong(t, r, path, n)
				long := costOf(t, f.server, r, body)
				if code = long.code; long.bytes > mostBytes || code >= 500 {
					t.Errorf("%s %s with %d elements (%d bytes): %d after allocating %d MiB", r.Kind, name, n, len(body), code, long.bytes>>20)
				}
				if long.time < noticeable {
					continue
				}
				// A linear function needs a sixteenth of the time, a quadratic one a 256th.
				body, _ = withLong(t, r, path, n/16)
				report, short := t.Logf, costOf(t, f.server, r, body)
				if long.time > 80*short.time && r.Kind+name != quadraticUpstream {
					report = t.Errorf
				}
				report("%s %s takes %v with %d elements, and %v with %d", r.Kind, name, long.time, n, short.time, n/16)
			}
		}
	}
	if len(seen) < 300 {
		t.Errorf("found only %d lists, want at least 300", len(seen))
	}
}

// quadraticUpstream takes seconds here as in kube-apiserver: for each version, the validation of
// k8s.io/apiextensions-apiserver searches all versions for subresources.
const quadraticUpstream = "CustomResourceDefinition.Spec.Versions"

// cost is the status code of a request, its CPU time, and what it has allocated.
type cost struct {
	code  int
	time  time.Duration
	bytes uint64
}

// costOf creates an object in a dry run.
func costOf(t *testing.T, server http.Handler, r *registry.Resource, body string) cost {
	t.Helper()
	req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, pathOf(r)+"?dryRun=All", strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	before, had := processorTime(t), allocated()
	server.ServeHTTP(w, req)
	return cost{w.Code, processorTime(t) - before, allocated() - had}
}

// allocated returns the bytes that the process has allocated so far.
func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func processorTime(t testing.TB) time.Duration {
	t.Helper()
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		t.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

func pathOf(r *registry.Resource) string {
	path := "/apis/" + r.Group + "/" + r.Versions[0].Name
	if r.Group == "" {
		path = "/api/" + r.Versions[0].Name
	}
	if r.Namespaced {
		path += "/namespaces/default"
	}
	return path + "/" + r.Plural
}

// element is the step in a path from a list to one of its elements.
const element = -1

// lists returns the paths to all lists and maps in a type, as field indexes. It skips fields that
// are already in seen.
func lists(typ reflect.Type, way []int, above []reflect.Type, seen map[string]bool) (ways [][]int) {
	if typ.Kind() != reflect.Struct || slices.Contains(above, typ) {
		return nil
	}
	above = append(slices.Clip(above), typ)
	for i := range typ.NumField() {
		field, next := typ.Field(i), append(slices.Clip(way), i)
		if !field.IsExported() {
			continue
		}
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if kind := inner.Kind(); kind != reflect.Map && kind != reflect.Slice {
			ways = append(ways, lists(inner, next, above, seen)...)
			continue
		}
		if key := typ.String() + "." + field.Name; !seen[key] && inner.Elem().Kind() != reflect.Uint8 {
			seen[key] = true
			ways = append(ways, next)
		}
		ways = append(ways, lists(inner.Elem(), append(next, element), above, seen)...)
	}
	return ways
}

// withLong returns an object with a long list at the path, and the list's name.
func withLong(t *testing.T, r *registry.Resource, way []int, length int) (body, name string) {
	t.Helper()
	obj := r.Versions[0].New()
	n := 0
	name = lengthen(reflect.ValueOf(obj).Elem(), way, length, &n)
	obj.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{Group: r.Group, Version: r.Versions[0].Name, Kind: r.Kind})
	obj.(metav1.Object).SetName("a")
	data, err := json.Marshal(obj)
	if err != nil {
		t.Logf("%s%s: %v", r.Kind, name, err) // not representable in JSON
	}
	return string(data), name
}

func lengthen(v reflect.Value, way []int, length int, n *int) (name string) {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	if len(way) > 0 && way[0] != element {
		return "." + v.Type().Field(way[0]).Name + lengthen(v.Field(way[0]), way[1:], length, n)
	}
	here := length
	if len(way) > 0 {
		here = 1
	}
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
	} else {
		v.Set(reflect.MakeSlice(v.Type(), here, here))
	}
	for i := range here {
		e := reflect.New(v.Type().Elem()).Elem()
		distinguish(e, n)
		if len(way) > 0 {
			name = "[]" + lengthen(e, way[1:], length, n)
		}
		if v.Kind() == reflect.Map {
			key := reflect.New(v.Type().Key()).Elem()
			distinguish(key, n)
			v.SetMapIndex(key, e)
		} else {
			v.Index(i).Set(e)
		}
	}
	return name
}

// distinguish sets a unique value.
func distinguish(v reflect.Value, n *int) {
	*n++
	switch v.Kind() {
	case reflect.String:
		v.SetString("x" + strconv.Itoa(*n))
	case reflect.Int32, reflect.Int64:
		v.SetInt(int64(*n%60000 + 1))
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() && v.Field(i).Kind() != reflect.Struct {
				distinguish(v.Field(i), n)
			}
		}
	}
}
