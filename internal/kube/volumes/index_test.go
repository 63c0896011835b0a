package volumes_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
)

func TestIndex(t *testing.T) {
	informer := informers.New(fake.NewClientset(), informers.Options{}).PersistentVolumes().Informer()
	for range 2 {
		if err := volumes.AddIndex(informer); err != nil {
			t.Fatal(err)
		}
	}
	ix := informer.GetIndexer()
	for name, spec := range map[string]corev1.PersistentVolumeSpec{
		"free": {StorageClassName: "fast"}, "other": {StorageClassName: "slow"}, "classless": {},
		"taken": {StorageClassName: "fast", ClaimRef: &corev1.ObjectReference{Namespace: "a", Name: "data"}},
	} {
		if err := ix.Add(&corev1.PersistentVolume{Name: name, Spec: spec}); err != nil {
			t.Fatal(err)
		}
	}
	names := func(list []*corev1.PersistentVolume, err error) string {
		if err != nil {
			t.Error(err)
		}
		var all []string
		for _, v := range list {
			all = append(all, v.Name)
		}
		slices.Sort(all)
		return strings.Join(all, " ")
	}
	for got, want := range map[string]string{
		names(volumes.Unclaimed(ix, "fast")):    "free",
		names(volumes.Unclaimed(ix, "")):        "classless",
		names(volumes.OfClaim(ix, "a", "data")): "taken",
		names(volumes.OfClaim(ix, "b", "data")): "",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
