package informers_test

import (
	"context"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"skiff/internal/kube/informers"
)

// TestFactory starts a factory twice, like components that start at different times.
func TestFactory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		managed := []metav1.ManagedFieldsEntry{{Manager: "kubectl"}}
		client := fake.NewClientset(
			&corev1.Pod{Namespace: "ns", Name: "one", ManagedFields: managed},
			&corev1.Node{Name: "n"},
		)
		transformed := 0
		f := informers.New(client, informers.Options{Transform: func(obj any) (any, error) { transformed++; return obj, nil }})
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel(); f.Shutdown() }()

		pods := f.Pods()
		if pods.Informer().GetIndexer() != f.Pods().Informer().GetIndexer() {
			t.Error("two informers of pods")
		}
		if err := f.WaitForCacheSync(ctx); err == nil {
			t.Error("nothing runs, and yet all have the cluster's state")
		}
		if err := f.Require(ctx); err == nil {
			t.Error("Require started informers before Start")
		}
		f.Start(ctx)
		if err := f.WaitForCacheSync(ctx); err != nil {
			t.Fatal(err)
		}
		if p, err := pods.Lister().Pods("ns").Get("one"); err != nil || p.ManagedFields != nil {
			t.Errorf("got %v, %v; managed fields are dropped", p, err)
		}
		if transformed != 1 {
			t.Errorf("%d objects were transformed", transformed)
		}

		nodes := f.Nodes().Lister()
		if err := f.Require(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes.Get("n"); err != nil {
			t.Error(err)
		}
	})
}

// TestMissing uses a server that does not answer for one kind.
func TestMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset()
		client.PrependReactor("list", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, context.DeadlineExceeded
		})
		f := informers.New(client, informers.Options{})
		f.Pods().Informer()
		f.Nodes().Informer()
		ctx, cancel := context.WithCancel(t.Context())
		f.Start(ctx)
		synctest.Wait()
		cancel()
		want := "1 informers have not synced: v1.Pod"
		if err := f.WaitForCacheSync(ctx); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		f.Shutdown()
	})
}

// TestOwnInformers checks that the factory uses an informer that the caller has created.
func TestOwnInformers(t *testing.T) {
	client := fake.NewClientset()
	own := informers.New(client, informers.Options{}).Pods().Informer()
	f := informers.New(client, informers.Options{Informers: []informers.Informer{{Object: &corev1.Pod{}, SharedIndexInformer: own}}})
	if f.Pods().Informer().GetIndexer() != own.GetIndexer() {
		t.Error("the factory has another informer of pods")
	}
}
