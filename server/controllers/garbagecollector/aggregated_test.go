package garbagecollector

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata/fake"
	clienttesting "k8s.io/client-go/testing"
)

var toys = schema.GroupVersionResource{Group: "toys.example.com", Version: "v1", Resource: "toys"}

// monitorToys returns the monitor of an aggregated server's resource.
func monitorToys() *monitor {
	c := New(Config{
		Aggregated: func(gv schema.GroupVersion) bool { return gv == toys.GroupVersion() }, Logger: slog.New(slog.DiscardHandler),
	}).Reconciler.(*collector)
	return &monitor{c: c, res: resource{gvr: toys}, enqueue: func(string) {}}
}

func object(uid string, owners ...metav1.OwnerReference) *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{Name: "a", UID: types.UID(uid), OwnerReferences: owners}
}

func TestEndlessList(t *testing.T) {
	m, client := monitorToys(), fake.NewSimpleMetadataClient(runtime.NewScheme())
	client.PrependReactor("list", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &metav1.List{Continue: "more"}, nil
	})
	m.c.Metadata = client
	var err error
	for range maxAggregatedSize/pageSize + 1 {
		_, err = m.list(t.Context(), metav1.ListOptions{Continue: "more"})
	}
	if err == nil {
		t.Error("the list goes on")
	}
	if _, err := m.list(t.Context(), metav1.ListOptions{}); err != nil {
		t.Errorf("the next list: %v", err)
	}
}

func TestEndlessWatch(t *testing.T) {
	m, owner := monitorToys(), metav1.OwnerReference{UID: "owner", Name: strings.Repeat("x", maxAggregatedSize/10)}
	for i := range 20 {
		m.put(object(fmt.Sprint(i), owner))
	}
	if n := len(m.c.graph.nodes); n != 9 {
		t.Errorf("the graph has %d objects", n)
	}
	if err := m.Replace(nil, ""); err != nil || len(m.c.graph.sizes) > 0 {
		t.Errorf("sizes without objects: %v, %v", m.c.graph.sizes, err)
	}
}

func TestEndlessResources(t *testing.T) {
	lists := []*metav1.APIResourceList{{GroupVersion: toys.GroupVersion().String()}, {GroupVersion: "custom.example.com/v1"}}
	for _, l := range lists {
		for i := range 3 * maxAggregatedResources {
			l.APIResources = append(l.APIResources, metav1.APIResource{Name: fmt.Sprint("r", i), Verbs: []string{"delete", "list", "watch"}})
		}
	}
	if n := len(monitorToys().c.collectable(lists)); n != 4*maxAggregatedResources {
		t.Errorf("got %d resources", n)
	}
}

// TestStolenUIDs lets an aggregated server pose as a pod and as its owner.
func TestStolenUIDs(t *testing.T) {
	m, owner := monitorToys(), metav1.OwnerReference{APIVersion: "apps/v1", Kind: "ReplicaSet", UID: "owner"}
	g := m.c.graph
	g.put(schema.GroupVersionResource{Version: "v1", Resource: "pods"}, object("pod", owner), m.enqueue)
	pod := g.node("pod")
	for _, uid := range []string{"pod", "owner"} {
		m.put(object(uid))
		if err := m.Delete(object(uid)); err != nil {
			t.Fatal(err)
		}
	}
	if g.node("pod") != pod {
		t.Error("the pod was forgotten")
	}
	if g.isAbsent(identityOf(owner)) {
		t.Error("the pod would be deleted")
	}
	if m.c.mayOrphan(&node{gvr: toys, uid: owner.UID}, pod) {
		t.Error("the pod would be orphaned")
	}
}
