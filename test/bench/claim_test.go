package bench

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// BenchmarkClaimReady measures the time from the creation of a claim and its pod until the client sees that the pod is
// Ready. The volume is created in between. bound- is the part until the claim has its volume and the pod its node.
func BenchmarkClaimReady(b *testing.B) {
	c := newCluster(b)
	var ready, bound sample
	for b.Loop() {
		name := fmt.Sprint("claim-", len(ready))
		claim := &corev1.PersistentVolumeClaim{Name: name, Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}},
		}}
		p := pod(name, obedient)
		p.Spec.Volumes = []corev1.Volume{{Name: "data",
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
		claims, pods := c.client.CoreV1().PersistentVolumeClaims(namespace), c.client.CoreV1().Pods(namespace)
		var begin time.Time
		placed := time.Duration(0)
		c.await("pod Ready", named(name), pods.Watch, func(e watch.Event) bool {
			if found, ok := e.Object.(*corev1.Pod); ok && found.Spec.NodeName != "" && placed == 0 {
				placed = time.Since(begin)
			}
			return podReady(e)
		}, func(ctx context.Context) error {
			begin = time.Now()
			_, err := claims.Create(ctx, claim, metav1.CreateOptions{})
			return err
		}, func(ctx context.Context) error {
			_, err := pods.Create(ctx, p, metav1.CreateOptions{})
			return err
		})
		ready, bound = append(ready, time.Since(begin)), append(bound, placed)
		c.deletePod(name, 1)
		if err := claims.Delete(b.Context(), name, metav1.DeleteOptions{}); err != nil {
			b.Fatal(err)
		}
	}
	ready.report(b, "")
	bound.report(b, "bound-")
}
