package volumesnapshot

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/protocol/volumeapi"
)

// TestStatusOfOthers has no snapshot controller that could be recognized. All contents are ready.
func TestStatusOfOthers(t *testing.T) {
	const common, other = commonPrefix + "volumesnapshot-as-source-protection", "csi.example.com"
	for name, test := range map[string]struct {
		finalizers []string
		// driver is that of the content. Without one, there is no content.
		driver                      string
		ready, wantReady, wantError bool
	}{
		"another controller has made it":          {finalizers: []string{common}, driver: other, ready: true, wantReady: true},
		"another controller is making it":         {finalizers: []string{common}, driver: other},
		"another controller waits for a content":  {finalizers: []string{common}},
		"nobody makes it":                         {driver: other, wantError: true},
		"local, seen by another controller":       {finalizers: []string{common}, driver: volumeapi.Provisioner, wantReady: true},
		"local, seen by another, content is gone": {finalizers: []string{common, finalizer}, ready: true, wantError: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := &reconciler{Client: fake.NewClientset(), Dynamic: dynamicfake.NewSimpleDynamicClient(runtime.NewScheme())}
			s := &object{Namespace: "shop", Name: "db", UID: "1", Finalizers: test.finalizers, Status: status{Ready: test.ready}}
			s.Spec.Source.Content = "db"
			if err := r.create(t.Context(), volumeSnapshots, "VolumeSnapshot", s); err != nil {
				t.Fatal(err)
			}
			if test.driver != "" {
				if err := r.create(t.Context(), contents, "VolumeSnapshotContent", &object{
					Name: "db", Status: status{Ready: true},
					Spec: spec{class: class{Driver: test.driver}, Snapshot: corev1.ObjectReference{Namespace: "shop", Name: "db", UID: "1"}},
				}); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := r.reconcileSnapshot(t.Context(), "shop/db"); err != nil {
				t.Fatal(err)
			}
			s, err := r.get(t.Context(), volumeSnapshots, "shop", "db")
			if err != nil {
				t.Fatal(err)
			}
			if got := s.Status; got.Ready != test.wantReady || (got.Error != nil) != test.wantError {
				t.Errorf("ready: %t, error: %v; want %t and %t", got.Ready, got.Error, test.wantReady, test.wantError)
			}
		})
	}
}
