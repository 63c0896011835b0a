package objects

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
)

func pod() *corev1.Pod {
	return &corev1.Pod{Name: "p", Namespace: "ns", UID: "u1", Spec: corev1.PodSpec{
		ImagePullSecrets: []corev1.LocalObjectReference{{Name: "pull"}},
		Volumes: []corev1.Volume{{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
			{ConfigMap: &corev1.ConfigMapProjection{Name: "cm"}},
		}}}},
		Containers: []corev1.Container{{EnvFrom: []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{Name: "env"}}}}},
	}}
}

func TestVisitFindsEveryReference(t *testing.T) {
	var got []ref
	visit(pod(), func(r ref) { got = append(got, r) })
	want := []ref{{true, "ns", "pull"}, {false, "ns", "cm"}, {true, "ns", "env"}}
	if !slices.Equal(got, want) {
		t.Errorf("references %v, want %v", got, want)
	}
}

// story tests a Source with an object that is created, changed and no longer tracked.
func story(t *testing.T, client *fake.Clientset, s Source) {
	ctx := context.Background()
	told := make(chan []types.UID, 10)
	s.OnChange(func(pods []types.UID) { told <- pods })
	s.Track(pod())
	s.Track(pod())
	synctest.Wait()
	if _, err := s.ConfigMap(ctx, "ns", "cm"); !apierrors.IsNotFound(err) || err.Error() != `configmap "cm" not found` {
		t.Errorf("a missing ConfigMap: %v", err)
	}
	cm := &corev1.ConfigMap{Name: "cm", Namespace: "ns", UID: "c", ResourceVersion: "1", Data: map[string]string{"k": "1"}}
	write := func(version, value string) {
		t.Helper()
		cm = cm.DeepCopy()
		cm.ResourceVersion, cm.Data["k"] = version, value
		if _, err := client.CoreV1().ConfigMaps("ns").Update(ctx, cm, metav1.UpdateOptions{}); apierrors.IsNotFound(err) {
			_, err = client.CoreV1().ConfigMaps("ns").Create(ctx, cm, metav1.CreateOptions{})
			if err != nil {
				t.Fatal(err)
			}
		} else if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		select {
		case pods := <-told:
			if !slices.Equal(pods, []types.UID{"u1"}) {
				t.Errorf("notified pods %v, want u1", pods)
			}
		default:
			t.Errorf("no notification after the ConfigMap was changed to %q", value)
		}
		if got, err := s.ConfigMap(ctx, "ns", "cm"); err != nil || got.Data["k"] != value {
			t.Errorf("ConfigMap = %v, %v, want %q", got, err, value)
		}
	}
	write("1", "one")
	write("2", "two")
	s.Untrack("u1")
	cm = cm.DeepCopy()
	cm.ResourceVersion = "3"
	if _, err := client.CoreV1().ConfigMaps("ns").Update(ctx, cm, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if len(told) > 0 {
		t.Errorf("notified pods %v after Untrack", <-told)
	}
}

func TestWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset()
		s := NewWatched(client, nil, slog.New(slog.DiscardHandler))
		defer s.Close()
		story(t, client, s)
	})
}

func TestImmutableIsReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		yes := true
		client := fake.NewClientset(&corev1.ConfigMap{Name: "cm", Namespace: "ns", Immutable: &yes})
		s := NewWatched(client, nil, slog.New(slog.DiscardHandler))
		defer s.Close()
		s.Track(pod())
		synctest.Sleep(time.Minute)
		for _, a := range client.Actions() {
			if a.GetVerb() == "watch" && a.GetResource().Resource == "configmaps" {
				t.Error("an immutable ConfigMap is watched")
			}
		}
	})
}

func TestWatchesAreLimited(t *testing.T) {
	w := NewWatched(fake.NewClientset(&corev1.Secret{Name: "env", Namespace: "ns"}), nil, slog.New(slog.DiscardHandler))
	defer w.Close()
	w.maxWatches = 2
	other := pod()
	other.Namespace, other.UID = "other", "u2"
	w.Track(pod())
	w.Track(other)
	if len(w.entries) != 4 {
		t.Errorf("%d watches, want two for each namespace", len(w.entries))
	}
	if _, err := w.Secret(t.Context(), "ns", "env"); err != nil {
		t.Errorf("an object without a watch: %v", err)
	}
	if w.Untrack("u1"); len(w.watches) != 1 {
		t.Errorf("watches are counted as %v", w.watches)
	}
}
