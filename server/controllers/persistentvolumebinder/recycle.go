package persistentvolumebinder

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/server/controllers/reconcile"
)

const (
	// recyclerPrefix and the volume's name are the name of the pod that empties the volume.
	recyclerPrefix = "recycler-for-"
	recyclerImage  = "registry.k8s.io/build-image/debian-base:bookworm-v1.0.6"
	// scrub deletes everything in the volume and fails if something is left.
	scrub = `cd /scrub && find . -mindepth 1 -delete && test -z "$(ls -A .)"`
	// recycleInterval is the time between attempts to empty a volume.
	recycleInterval = time.Minute
)

// recyclers contains the last attempt to empty each volume.
type recyclers struct {
	mu       sync.Mutex
	attempts map[string]attempt
}

type attempt struct {
	// pod is the pod that this controller has created. The result of another pod with the same name
	// does not count.
	pod types.UID
	// next is the time of the next attempt, if this one has failed.
	next time.Time
}

func (l *recyclers) get(volume string) attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.attempts[volume]
}

func (l *recyclers) set(volume string, a attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempts == nil {
		l.attempts = map[string]attempt{}
	}
	l.attempts[volume] = a
}

func (l *recyclers) forget(volume string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.attempts, volume)
}

// recycledBy returns the name of the volume that the pod recycles.
func recycledBy(p *corev1.Pod) (string, bool) {
	if p.Namespace != metav1.NamespaceDefault {
		return "", false
	}
	return strings.CutPrefix(p.Name, recyclerPrefix)
}

// recycle empties a released volume with a pod, and makes the volume available again. The pod's events
// trigger the next steps.
func (r *reconciler) recycle(ctx context.Context, v *corev1.PersistentVolume) (reconcile.Result, error) {
	if v.Spec.NFS == nil && v.Spec.HostPath == nil {
		return reconcile.Result{}, r.fail(ctx, v, "VolumeFailedRecycle", "No recycler plugin found for the volume!")
	}
	last := r.recyclers.get(v.Name)
	if wait := last.next.Sub(r.clock.Now()); wait > 0 {
		return reconcile.Result{RequeueAfter: wait}, nil
	}
	api, name := r.client.CoreV1().Pods(metav1.NamespaceDefault), recyclerPrefix+v.Name
	pod, err := api.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		if pod, err = api.Create(ctx, recycler(v), metav1.CreateOptions{}); err == nil {
			r.recyclers.set(v.Name, attempt{pod: pod.UID})
		}
		return reconcile.Result{}, err
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	ours := pod.UID == last.pod
	if ours && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed {
		return reconcile.Result{}, nil
	}
	if err := reconcile.IgnoreGone(api.Delete(ctx, name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))); err != nil || !ours {
		return reconcile.Result{}, err // the next pod starts when this one is gone
	}
	if pod.Status.Phase == corev1.PodFailed {
		r.recyclers.set(v.Name, attempt{next: r.clock.Now().Add(recycleInterval)})
		why := cmp.Or(pod.Status.Message, "pod failed, pod.Status.Message unknown")
		return reconcile.Result{RequeueAfter: recycleInterval}, r.fail(ctx, v, "VolumeFailedRecycle", "Recycle failed: failed to recycle volume: "+why)
	}
	r.recyclers.forget(v.Name)
	r.events.Event(v, corev1.EventTypeNormal, "VolumeRecycled", "Volume recycled")
	return reconcile.Result{}, r.unbind(ctx, v)
}

// recycler returns the pod that empties a volume. It has upstream's deadlines.
func recycler(v *corev1.PersistentVolume) *corev1.Pod {
	source, deadline := corev1.VolumeSource{HostPath: v.Spec.HostPath}, int64(60)
	if v.Spec.NFS != nil {
		source, deadline = corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: v.Spec.NFS.Server, Path: v.Spec.NFS.Path}}, 300
	}
	spec := corev1.PodSpec{
		RestartPolicy:         corev1.RestartPolicyNever,
		ActiveDeadlineSeconds: new(max(deadline, v.Spec.Capacity.Storage().Value()>>30*30)),
		Volumes:               []corev1.Volume{{Name: "vol", VolumeSource: source}},
		Containers: []corev1.Container{{
			Name: "pv-recycler", Image: recyclerImage, Command: []string{"/bin/sh", "-c", scrub},
			VolumeMounts: []corev1.VolumeMount{{Name: "vol", MountPath: "/scrub"}},
		}},
	}
	if a := v.Spec.NodeAffinity; a != nil && a.Required != nil {
		spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: a.Required}}
	}
	return &corev1.Pod{Namespace: metav1.NamespaceDefault, Name: recyclerPrefix + v.Name, Spec: spec}
}
