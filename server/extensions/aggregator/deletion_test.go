package aggregator_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/server/controllers/garbagecollector"
	"skiff/server/controllers/namespace"
	"skiff/server/controllers/reconcile"
)

func collector(c *cluster) reconcile.Controller {
	return garbagecollector.New(garbagecollector.Config{
		Discovery: c.client.Discovery(), DiscoveryChanged: c.aggregator.DiscoveryChanged(), Metadata: c.metadata,
		Events: &record.FakeRecorder{}, Clock: clock.RealClock{}, Logger: c.log,
	})
}

func namespaces(c *cluster) reconcile.Controller {
	return namespace.New(c.client, c.metadata, c.informers, clock.RealClock{})
}

// toyStore is an aggregated server with the metadata of toys in the namespace nursery. Its watches
// end after ten seconds, so that clients list again.
type toyStore struct {
	mu   sync.Mutex
	toys []metav1.PartialObjectMetadata
}

func (s *toyStore) add(name string, owners ...metav1.OwnerReference) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.toys = append(s.toys, metav1.PartialObjectMetadata{
		APIVersion: "meta.k8s.io/v1", Kind: "PartialObjectMetadata",
		Namespace: "nursery", Name: name, UID: types.UID(name), OwnerReferences: owners,
	})
}

func (s *toyStore) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.toys = slices.DeleteFunc(s.toys, func(toy metav1.PartialObjectMetadata) bool { return toy.Name == name })
}

func (s *toyStore) all() []metav1.PartialObjectMetadata {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.toys)
}

func (s *toyStore) mux() *http.ServeMux {
	const root = "/apis/example.com/v1/"
	send := func(w http.ResponseWriter, code int, body any) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		json.NewEncoder(w).Encode(body)
	}
	fail := func(w http.ResponseWriter, code int, reason metav1.StatusReason, name string) {
		send(w, code, metav1.Status{APIVersion: "v1", Kind: "Status", Status: metav1.StatusFailure, Code: int32(code), Reason: reason, Details: &metav1.StatusDetails{Name: name}})
	}
	list := func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("watch") {
			send(w, http.StatusOK, metav1.PartialObjectMetadataList{APIVersion: "meta.k8s.io/v1", Kind: "PartialObjectMetadataList", Items: s.all()})
		} else if r.URL.Query().Has("sendInitialEvents") {
			fail(w, http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, "")
		} else {
			time.Sleep(10 * time.Second)
			fail(w, http.StatusGone, metav1.StatusReasonExpired, "")
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc(root+"toys", list)
	mux.HandleFunc(root+"namespaces/nursery/toys", list)
	mux.HandleFunc(root+"namespaces/nursery/toys/{name}", func(w http.ResponseWriter, r *http.Request) {
		name, all := r.PathValue("name"), s.all()
		i := slices.IndexFunc(all, func(toy metav1.PartialObjectMetadata) bool { return toy.Name == name })
		if i < 0 {
			fail(w, http.StatusNotFound, metav1.StatusReasonNotFound, name)
			return
		}
		if r.Method == http.MethodDelete {
			s.remove(name)
		}
		send(w, http.StatusOK, all[i])
	})
	return mux
}

const (
	nursery    = "/api/v1/namespaces/nursery"
	configMaps = nursery + "/configmaps"
)

// TestGarbageCollection has owners and dependents on both servers.
func TestGarbageCollection(t *testing.T) {
	run(t, func(c *cluster) {
		store := &toyStore{}
		c.create("/api/v1/namespaces", `{metadata: {name: nursery}}`)
		c.create(configMaps, `{metadata: {name: box}}`)
		box := must(c.client.CoreV1().ConfigMaps("nursery").Get(c.Context(), "box", metav1.GetOptions{}))
		store.add("ball", metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: "box", UID: box.UID})
		store.add("robot")
		c.create(configMaps, `{metadata: {name: manual, ownerReferences: [{apiVersion: example.com/v1, kind: Toy, name: robot, uid: robot}]}}`)

		// Only a later release of the server has toys, and its APIService does not change.
		stop := c.install(toysGroup, "toys", "", http.NewServeMux())
		c.pass(time.Minute + time.Second)
		stop()
		mux := store.mux()
		mux.Handle("/apis/"+toysGroup, answer(`{"resources":[`+toys+`]}`))
		stop = c.serve("toys", mux)
		c.pass(2 * time.Minute)
		c.delete(configMaps + "/box")
		c.pass(time.Minute)
		if left := store.all(); len(left) != 1 || left[0].Name != "robot" {
			c.Errorf("toys after the deletion of the box: %v", left)
		}

		// An owner that cannot be read is not gone.
		stop()
		store.remove("robot")
		c.pass(5 * time.Minute)
		c.expect(c.do("GET", configMaps+"/manual", ""), "200 ")
		c.serve("toys", mux)
		c.pass(3 * time.Minute)
		c.expect(c.do("GET", configMaps+"/manual", ""), "404 ")
	}, collector)
}

// TestBrokenServersAndOrphans checks that servers that are away or never list their objects only
// delay the deletion of other objects.
func TestBrokenServersAndOrphans(t *testing.T) {
	run(t, func(c *cluster) {
		c.register("away.example.com/v1", "away")
		c.installToys(hang)
		c.pass(5 * time.Second)
		c.create("/api/v1/namespaces/shop/configmaps", `{metadata: {name: box}}`)
		c.write("DELETE", "/api/v1/namespaces/shop/configmaps/box", `{propagationPolicy: Orphan}`, "application/json")
		c.pass(time.Minute)
		c.expect(c.do("GET", "/api/v1/namespaces/shop/configmaps/box", ""), "404 ")
	}, collector)
}

// TestNamespaceDeletion checks that a namespace waits for a server that is away, and not much longer.
func TestNamespaceDeletion(t *testing.T) {
	run(t, func(c *cluster) {
		store := &toyStore{}
		store.add("ball")
		mux := store.mux()
		c.install(toysGroup, "toys", toys, mux)()
		c.pass(time.Minute)
		c.create("/api/v1/namespaces", `{metadata: {name: nursery}}`)
		c.create(configMaps, `{metadata: {name: box}}`)
		c.delete(nursery)
		c.pass(6 * time.Minute)
		c.expect(c.do("GET", nursery, ""), `"reason":"DiscoveryFailed"`, "example.com/v1: stale GroupVersion discovery")
		c.expect(c.do("GET", configMaps+"/box", ""), "404 ")
		c.serve("toys", mux)
		c.pass(time.Minute + time.Second)
		c.expect(fmt.Sprint(len(store.all()), " toys, ", c.do("GET", nursery, "")), "0 toys, 404 ")
	}, namespaces)
}

// TestNamesAreNotPaths checks that neither a server nor an owner reference can make the
// controllers act on other objects.
func TestNamesAreNotPaths(t *testing.T) {
	for name, controller := range map[string]func(*cluster) reconcile.Controller{"garbage collector": collector, "namespace": namespaces} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				const victim = "/api/v1/namespaces/shop/secrets/victim"
				store := &toyStore{}
				store.add("../../../../../.."+victim, metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: "gone", UID: "gone"})
				c.create("/api/v1/namespaces", `{metadata: {name: nursery}}`)
				c.create("/api/v1/namespaces/shop/configmaps", `{metadata: {name: a, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: ../secrets/victim, uid: a}]}}`)
				c.install(toysGroup, "toys", toys, store.mux())
				c.delete(nursery)
				c.pass(time.Minute)
				if method, ok := c.requested.Load(victim); ok {
					c.Errorf("a controller has sent %s %s", method, victim)
				}
			}, controller)
		})
	}
}
