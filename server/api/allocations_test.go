//go:build !race

// The race detector changes what is allocated.

package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	"skiff/server/api"
	"skiff/server/registry/builtin"
	"skiff/store/storetest"
)

// allocations are those of one operation.
type allocations struct{ count, bytes float64 }

// allocationsOf returns the least that do allocates for each of its n operations, in a few rounds. Other rounds fill
// pools and caches, or grow tables.
func allocationsOf(n int, do func()) allocations {
	least := allocations{math.Inf(1), math.Inf(1)}
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		do()
		runtime.ReadMemStats(&after)
		least.count = min(least.count, float64(after.Mallocs-before.Mallocs)/float64(n))
		least.bytes = min(least.bytes, float64(after.TotalAlloc-before.TotalAlloc)/float64(n))
	}
	return least
}

// TestAllocations holds the most common requests to budgets, which are a little above what they take. Unlike
// times, these counts are the same on every machine. Raise one only for something that users need more than the speed.
func TestAllocations(t *testing.T) {
	const pods, watchers = 200, 100
	state := storetest.NewMemory(t)
	srv, err := api.New(api.Config{Store: state, Resources: builtin.Resources(builtin.Deps{}), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	fillPods(t, kubernetes.NewForConfigOrDie(apiclient.InProcess(srv, &user.DefaultInfo{Name: "test"})), pods)
	serve := func(ctx context.Context, method, path, media string, body []byte, flushed func()) {
		r := httptest.NewRequestWithContext(ctx, method, "/api/v1/namespaces/default/"+path, bytes.NewReader(body))
		r.Header.Set("Accept", media)
		r.Header.Set("Content-Type", "application/json")
		w := &sink{header: http.Header{}, seen: flushed}
		if srv.ServeHTTP(w, r); w.code >= 300 {
			panic(fmt.Sprintf("%s %s: status %d", method, path, w.code)) // others would wait for its effect
		}
	}
	created := pods
	create := func() {
		created++
		body, _ := json.Marshal(benchPod(created)) // plain data
		serve(t.Context(), http.MethodPost, "pods", "application/json", body, nil)
	}
	check := func(what string, got, budget allocations) {
		t.Logf("%s: %.1f allocations, %.0f bytes", what, got.count, got.bytes)
		if got.count > budget.count || got.bytes > budget.bytes {
			t.Errorf("%s may take %.1f allocations and %.0f bytes", what, budget.count, budget.bytes)
		}
	}
	list := func(media string) allocations {
		return allocationsOf(pods, func() { serve(t.Context(), http.MethodGet, "pods", media, nil, nil) })
	}
	check("a pod in a JSON list", list("application/json"), allocations{0.5, 300})
	check("a pod in a protobuf list", list("application/vnd.kubernetes.protobuf"), allocations{0.5, 250})
	alone := allocationsOf(1, create)
	check("the creation of a pod", alone, allocations{540, 44_000})

	ctx, stop := context.WithCancel(t.Context())
	var running, events sync.WaitGroup
	defer running.Wait()
	defer stop()
	events.Add(watchers) // the flush of the header
	for range watchers {
		path := fmt.Sprint("pods?watch=true&resourceVersion=", state.Revision())
		running.Go(func() { serve(ctx, http.MethodGet, path, "application/json", nil, events.Done) })
	}
	events.Wait()
	watched := allocationsOf(1, func() { events.Add(watchers); create(); events.Wait() })
	check("a watch event", allocations{(watched.count - alone.count) / watchers, (watched.bytes - alone.bytes) / watchers}, allocations{5, 300})
	events.Add(2 * watchers) // for the flushes at the end
}
