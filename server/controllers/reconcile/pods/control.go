package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
)

// Control creates and deletes pods for an owner and records events about the owner. Expectations
// tracks these changes under the owner's key until the cache contains them.
type Control struct {
	Client       kubernetes.Interface
	Events       record.EventRecorder
	Expectations *expectations.Tracker
	// Limiter is only needed for Create.
	Limiter *CreationLimiter
}

// FromTemplate returns a pod with a generated name that owner controls.
func FromTemplate(t *corev1.PodTemplateSpec, owner metav1.Object, ref *metav1.OwnerReference) *corev1.Pod {
	prefix := owner.GetName() + "-"
	// Append a letter for the validation, in place of the generated suffix.
	if len(validation.IsDNS1123Subdomain(owner.GetName()+"-a")) != 0 {
		prefix = owner.GetName()
	}
	pod := &corev1.Pod{
		GenerateName: prefix, Namespace: owner.GetNamespace(),
		Labels: maps.Clone(t.Labels), Annotations: maps.Clone(t.Annotations),
		Finalizers: slices.Clone(t.Finalizers),
		Spec:       *t.Spec.DeepCopy(),
	}
	if ref != nil {
		pod.OwnerReferences = []metav1.OwnerReference{*ref}
	}
	return pod
}

var errRelabeled = apierrors.NewForbidden(corev1.Resource("pods"), "",
	errors.New("a mutating webhook or admission policy changes the labels of new pods, so that the selector no longer matches them"))

// Create creates a pod for an owner with a selector. If the namespace is being deleted, it returns neither a pod nor an error.
//
// If admission changes the labels so that the selector does not match, the owner would release the pod and create the next
// one, without end. Such a pod is deleted, and Create fails until a backoff has passed.
func (c Control) Create(ctx context.Context, key string, pod *corev1.Pod, owner runtime.Object, selector *metav1.LabelSelector) (*corev1.Pod, error) {
	const place = "!labels"
	if len(pod.Labels) == 0 {
		return nil, errors.New("unable to create pods, no labels")
	}
	selected, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return nil, err
	}
	if c.Limiter.isInBackoff(owner.(metav1.Object), place) {
		return nil, errRelabeled
	}
	out, err := c.Client.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{})
	if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return nil, nil
	}
	if err != nil {
		c.Events.Eventf(owner, corev1.EventTypeWarning, "FailedCreate", "Error creating: %v", err)
		if ambiguous(err) {
			c.expectExisting(ctx, key, pod)
		}
		return nil, err
	}
	c.Expectations.Wrote(key, out.ResourceVersion)
	if !selected.Matches(labels.Set(out.Labels)) {
		c.Limiter.Backoff(owner.(metav1.Object), place)
		c.Events.Eventf(owner, corev1.EventTypeWarning, "FailedCreate", "Error creating: %v", errRelabeled)
		_, err := c.Delete(ctx, key, out, owner)
		return nil, cmp.Or[error](err, errRelabeled)
	}
	c.Events.Eventf(owner, corev1.EventTypeNormal, "SuccessfulCreate", "Created pod: %v", out.Name)
	return out, nil
}

// Delete deletes a pod and reports whether it did. It is not an error if the pod does not exist or
// another pod has its name.
func (c Control) Delete(ctx context.Context, key string, pod *corev1.Pod, owner runtime.Object) (bool, error) {
	err := c.Client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return false, nil
	}
	if err != nil {
		c.Events.Eventf(owner, corev1.EventTypeWarning, "FailedDelete", "Error deleting: %v", err)
		if ambiguous(err) && c.isDeleted(ctx, pod) {
			c.Expectations.Deleted(key, pod.UID)
		}
		return false, fmt.Errorf("unable to delete pods: %w", err)
	}
	c.Expectations.Deleted(key, pod.UID)
	c.Events.Eventf(owner, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: %v", pod.Name)
	return true, nil
}

// ambiguous reports whether a failed request may have been executed nevertheless.
func ambiguous(err error) bool {
	var status apierrors.APIStatus
	return !errors.As(err, &status) || apierrors.IsInternalError(err) || apierrors.IsTimeout(err) ||
		apierrors.IsServerTimeout(err) || apierrors.IsServiceUnavailable(err) || apierrors.IsUnexpectedServerError(err)
}

// expectExisting makes the owner wait until the cache contains all existing pods with the same
// labels, so that a pod is not created twice after a request that only seemed to fail.
func (c Control) expectExisting(ctx context.Context, key string, pod *corev1.Pod) {
	list, err := c.Client.CoreV1().Pods(pod.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labels.SelectorFromSet(pod.Labels).String()})
	if err != nil {
		return
	}
	for i := range list.Items {
		c.Expectations.Wrote(key, list.Items[i].ResourceVersion)
	}
}

func (c Control) isDeleted(ctx context.Context, pod *corev1.Pod) bool {
	now, err := c.Client.CoreV1().Pods(pod.Namespace).List(ctx, reconcile.Named(pod.Name))
	return err == nil && (len(now.Items) == 0 || now.Items[0].UID != pod.UID || now.Items[0].DeletionTimestamp != nil)
}

// Patch sends a strategic merge patch for a pod.
func (c Control) Patch(ctx context.Context, namespace, name string, patch []byte) error {
	_, err := c.Client.CoreV1().Pods(namespace).Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	return err
}

// SlowStartBatch calls fn for 0 ≤ i < count in concurrent batches. The batch size starts at 1 and
// doubles after each successful batch, so that a persistent problem, such as a quota, causes only a
// few failing calls. SlowStartBatch stops after a batch with errors. It returns the number of
// successful calls and the first error of the last batch.
func SlowStartBatch(count int, fn func(i int) error) (int, error) {
	done := 0
	for batch := min(count, 1); batch > 0; batch = min(2*batch, count-done) {
		errs := make([]error, batch)
		parallel(batch, func(i int) { errs[i] = fn(done + i) })
		failed := slices.DeleteFunc(errs, func(e error) bool { return e == nil })
		if done += batch - len(failed); len(failed) > 0 {
			return done, failed[0]
		}
	}
	return done, nil
}

// ForEach calls fn for all pods concurrently and returns the first error.
func ForEach(pods []*corev1.Pod, fn func(*corev1.Pod) error) error {
	errs := make([]error, len(pods))
	parallel(len(pods), func(i int) { errs[i] = fn(pods[i]) })
	return firstError(errs)
}

func firstError(errs []error) error {
	return cmp.Or(errs...)
}

// maxConcurrentCalls is the maximum number of concurrent API requests per reconcile.
const maxConcurrentCalls = 16

func parallel(n int, fn func(i int)) {
	if n == 1 {
		fn(0)
		return
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentCalls)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(i)
		})
	}
	wg.Wait()
}
