package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/volumeapi"
	"skiff/server/volumeadmin"
)

const claimsPath = "/api/v1/persistentvolumeclaims"

func TestDeletedClaims(t *testing.T) {
	var all corev1.PersistentVolumeClaimList
	var pods corev1.PodList
	for _, name := range []string{"local", "of-a-driver", "not-deleted", "pod-is-ending"} {
		c := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name}}
		p := corev1.Pod{ObjectMeta: c.ObjectMeta, Spec: corev1.PodSpec{NodeName: "box", Volumes: []corev1.Volume{{}}}}
		p.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}
		if name != "not-deleted" {
			c.DeletionTimestamp = ptr.To(before(time.Hour))
		}
		if name == "pod-is-ending" {
			p.DeletionTimestamp = c.DeletionTimestamp
		}
		all.Items, pods.Items = append(all.Items, c), append(pods.Items, p)
	}
	client := api(t, map[string]any{
		claimsPath: all, "/api/v1/namespaces/shop/pods": pods,
		"/api/v1/persistentvolumes/local": volumeapi.NewVolume("local", &all.Items[0], &corev1.Node{}, "/x"),
	})
	got := claims(t.Context(), &Options{Client: client}, nil)
	if len(got) != 2 || !strings.Contains(got[0].Do, "skiff volume undelete local") || !strings.Contains(got[1].Do, "Retain") || strings.Contains(got[1].Do, "undelete") {
		t.Errorf("problems: %q", got)
	}
}

func TestLocalVolumes(t *testing.T) {
	trashed := volumeadmin.Volume{State: volumeadmin.Deleted, Node: "box", Volume: volumeapi.Volume{Bytes: 3 << 29}}
	client := api(t, map[string]any{volumeadmin.Path: volumeadmin.Report{
		Volumes: []volumeadmin.Volume{trashed, trashed, {State: volumeadmin.Unknown, Node: "far"}},
		Unasked: map[string]string{"far": "timeout", "without-volumes": "timeout"},
	}})
	r := &Report{Cluster: &Cluster{}}
	if got := localVolumes(t.Context(), &Options{Client: client}, r); len(got) != 1 || got[0].What != "the volumes on far cannot be checked" {
		t.Errorf("problems: %q", got)
	}
	if out := text(t, r); !strings.Contains(out, "2 volumes, 3.0 GiB") {
		t.Errorf("text:\n%s", out)
	}
}
