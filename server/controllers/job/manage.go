package job

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/controllers/reconcile/pods"
)

// burst is the maximum number of pods that one reconcile deletes.
const burst = 500

// manage creates or deletes pods to reach the desired number. It returns the resulting number of
// active pods.
func (p *syncState) manage(ctx context.Context) (int32, error) {
	active := int32(len(p.active))
	if p.suspended() {
		n, err := p.deletePods(ctx, p.active)
		return active - n, err
	}
	want := *p.job.Spec.Parallelism
	switch {
	case p.job.Spec.Completions != nil:
		want = max(0, min(want, *p.job.Spec.Completions-p.succeeded))
	case p.succeeded > 0:
		want = active // the work queue is empty, so no pods are added
	}
	if surplus := p.surplus(int(max(0, active-want))); len(surplus) > 0 {
		n, err := p.deletePods(ctx, surplus[:min(len(surplus), burst)])
		return active - n, err
	}
	diff := want - active
	if p.onlyReplaceFailedPods() {
		diff -= p.terminating
	}
	if diff <= 0 {
		return active, nil
	}
	if !p.hasBackoffLimitPerIndex() {
		if left := p.backoff.remaining(p.now); left > 0 {
			p.wait(left)
			return active, nil
		}
	}
	room, err := p.limiter.Allowed(p.job, p.job, int(diff), pods.Weight(&p.job.Spec.Template), pods.MaxIdle)
	if err != nil {
		return active, err
	}
	n, err := p.create(ctx, room)
	return active + n, err
}

// surplus returns at least n active pods to delete. For indexed jobs, it starts with duplicate and
// out-of-range indexes.
func (p *syncState) surplus(n int) []*corev1.Pod {
	var rm, left []*corev1.Pod
	if !p.indexed() {
		left = slices.Clone(p.active)
	} else {
		rm, left = p.duplicateIndexes()
	}
	pods.SortForDeletion(left, nil, time.Time{})
	for len(rm) < n && len(left) > 0 {
		rm, left = append(rm, left[0]), left[1:]
	}
	return rm
}

// create creates up to n pods and returns the number of created pods.
func (p *syncState) create(ctx context.Context, n int) (int32, error) {
	indexes := make([]int, n)
	if p.indexed() {
		indexes = p.pendingIndexes(n)
		if p.hasBackoffLimitPerIndex() {
			indexes = p.dueIndexes(indexes)
		}
	}
	var made atomic.Int32
	_, err := pods.SlowStartBatch(len(indexes), func(i int) error {
		pod, err := p.control.Create(ctx, p.key, p.newPod(indexes[i]), p.job, p.job.Spec.Selector)
		if pod != nil {
			made.Add(1)
		}
		return err
	})
	return made.Load(), err
}

func (p *syncState) newPod(ix int) *corev1.Pod {
	pod := pods.FromTemplate(&p.job.Spec.Template, p.job, metav1.NewControllerRef(p.job, gvk))
	if !hasTrackingFinalizer(pod) {
		pod.Finalizers = append(pod.Finalizers, batchv1.JobTrackingFinalizer)
	}
	if !p.indexed() {
		return pod
	}
	suffix := "-" + strconv.Itoa(ix) + "-"
	const longest = 58 // names.MaxGeneratedNameLength
	prefix := p.job.Name
	if len(prefix)+len(suffix) > longest {
		prefix = prefix[:longest-len(suffix)]
	}
	pod.GenerateName = prefix + suffix
	pod.Spec.Hostname = fmt.Sprintf("%s-%d", p.job.Name, ix)
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	if pod.Annotations == nil {
		pod.Annotations = map[string]string{}
	}
	pod.Labels[batchv1.JobCompletionIndexAnnotation] = strconv.Itoa(ix)
	pod.Annotations[batchv1.JobCompletionIndexAnnotation] = strconv.Itoa(ix)
	for i := range pod.Spec.InitContainers {
		addCompletionIndexEnv(&pod.Spec.InitContainers[i])
	}
	for i := range pod.Spec.Containers {
		addCompletionIndexEnv(&pod.Spec.Containers[i])
	}
	if p.hasBackoffLimitPerIndex() {
		p.addIndexFailureCount(pod, ix)
	}
	return pod
}

// addCompletionIndexEnv adds the completion index to a container's environment.
func addCompletionIndexEnv(c *corev1.Container) {
	const name = "JOB_COMPLETION_INDEX"
	if slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == name }) {
		return
	}
	c.Env = append(c.Env, corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{
		FieldPath: fmt.Sprintf("metadata.labels['%s']", batchv1.JobCompletionIndexAnnotation),
	}}})
}

// deletePods deletes active pods and returns the number of deleted pods.
func (p *syncState) deletePods(ctx context.Context, list []*corev1.Pod) (int32, error) {
	var gone, ready atomic.Int32
	err := pods.ForEach(list, func(pod *corev1.Pod) error {
		_, err := p.control.Delete(ctx, p.key, pod, p.job)
		if err != nil {
			return err
		}
		gone.Add(1)
		if pods.IsReady(pod) {
			ready.Add(1)
		}
		return nil
	})
	p.ready -= ready.Load()
	p.terminating += gone.Load()
	return gone.Load(), err
}
