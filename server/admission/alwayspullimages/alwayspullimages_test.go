package alwayspullimages

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func pod(images ...string) *corev1.Pod {
	p := &corev1.Pod{Namespace: "shop", Name: "p"}
	for _, i := range images {
		p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: i, Image: i, ImagePullPolicy: corev1.PullIfNotPresent})
	}
	return p
}

func TestAdmit(t *testing.T) {
	debugged := pod("a")
	debugged.Spec.EphemeralContainers = []corev1.EphemeralContainer{{Name: "d", Image: "d", ImagePullPolicy: corev1.PullNever}}
	full := pod("a", "b")
	full.Spec.InitContainers = pod("i").Spec.Containers
	full.Spec.Volumes = []corev1.Volume{{Name: "v", Image: &corev1.ImageVolumeSource{Reference: "v", PullPolicy: corev1.PullNever}}}
	const always, not = "Always", "IfNotPresent"
	for _, c := range []struct {
		what, resource string
		op             admission.Operation
		pod, old       *corev1.Pod
		want           string // policy of the first container
		refused        bool   // by Validate without a preceding Admit
	}{
		{"new", "pods", admission.Create, full, nil, always, true},
		{"same image", "pods", admission.Update, pod("a"), pod("a"), not, false},
		{"new image", "pods", admission.Update, pod("b"), pod("a"), always, true},
		{"status", "pods/status", admission.Update, pod("b"), pod("a"), not, false},
		{"debugged", "pods/ephemeralcontainers", admission.Update, debugged, pod("a"), not, true},
		{"still debugged", "pods/ephemeralcontainers", admission.Update, debugged, debugged.DeepCopy(), not, false},
	} {
		a := at.Write(c.op, c.resource, c.pod.DeepCopy(), nil, at.Bob())
		if c.old != nil {
			a.OldObject = c.old
		}
		if err := (Plugin{}).Validate(t.Context(), a); (err != nil) != c.refused {
			t.Errorf("%s: not changed before: %v", c.what, err)
		}
		at.Check(t, c.what, Plugin{}.Admit(t.Context(), a), "")
		at.Check(t, c.what, Plugin{}.Validate(t.Context(), a), "")
		got := a.Object.(*corev1.Pod)
		if p := string(got.Spec.Containers[0].ImagePullPolicy); p != c.want {
			t.Errorf("%s: %s, want %s", c.what, p, c.want)
		}
		if len(got.Spec.Volumes) > 0 && got.Spec.Volumes[0].Image.PullPolicy != corev1.PullAlways {
			t.Errorf("%s: the volume's image has another pull policy", c.what)
		}
	}
}
