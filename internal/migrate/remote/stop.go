package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/internal/migrate/intake"
)

// A namespace of the source is stopped by a fence: quotas that admit no pod, whoever asks for one. Its pods are then
// deleted. No workload is scaled, so that autoscalers, operators and GitOps have nothing to correct, and no StatefulSet
// deletes its claims. All that the way back needs is in the namespace itself.
const (
	// fenceQuota admits only pods with a deadline, such as readers. sealQuota stops those once the data is copied.
	fenceQuota, sealQuota = "skiff-moved", "skiff-moved-too"
	// annotationMove, on the quotas, has the ID of the move.
	annotationMove = "skiff/move"
	// annotationSuspended marks the Jobs and CronJobs that were not suspended before.
	annotationSuspended = "skiff/suspended-for-move"
	// savedPod is the type of the Secrets with the pods that no built-in controller would create again.
	savedPod corev1.SecretType = "skiff/stopped-pod"
)

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func isStatic(pod metav1.Object) bool {
	return pod.GetAnnotations()[corev1.MirrorPodAnnotationKey] != ""
}

// workloadOwner returns the built-in workload that controls an object, or nil.
func workloadOwner(o metav1.Object) *metav1.OwnerReference {
	owner := metav1.GetControllerOf(o)
	if owner != nil && (owner.APIVersion == "apps/v1" || owner.APIVersion == "batch/v1" || owner.APIVersion == "v1" && owner.Kind == "ReplicationController") {
		return owner
	}
	return nil
}

func (m *Move) newQuota(name string, scope corev1.ResourceQuotaScope) *corev1.ResourceQuota {
	return &corev1.ResourceQuota{
		Name: name, Annotations: map[string]string{
			annotationMove:              m.Record.ID,
			"kubernetes.io/description": "This namespace has moved to Skiff on " + m.Box.Node + ". `skiff migrate undo` there starts it here again.",
		},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")}, Scopes: []corev1.ResourceQuotaScope{scope}},
	}
}

// fence creates a quota in each namespace, and returns when they are in effect.
func (m *Move) fence(ctx context.Context, name string, scope corev1.ResourceQuotaScope) error {
	for _, ns := range m.Record.Namespaces {
		if _, err := m.Source.CoreV1().ResourceQuotas(ns).Create(ctx, m.newQuota(name, scope), metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
			return fmt.Errorf("stop namespace %s in the source: %w", ns, err)
		}
	}
	for _, ns := range m.Record.Namespaces {
		err := m.Box.Await(ctx, func() error {
			if !m.admits(ctx, ns, scope) {
				return nil
			}
			return intake.Pendingf("the source still admits pods to namespace %s: is its admission plugin ResourceQuota off?", ns)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// probe tries to create a pod of a scope, in a dry run. It reports whether the source admits one, and whether a fence objects.
func (m *Move) probe(ctx context.Context, ns string, scope corev1.ResourceQuotaScope) (admitted, fenced bool) {
	for _, pod := range m.readers(&volume{claim: &corev1.PersistentVolumeClaim{Namespace: ns, Name: "none"}}) {
		if scope == corev1.ResourceQuotaScopeNotTerminating {
			pod.Spec.ActiveDeadlineSeconds = nil
		}
		_, err := m.Source.CoreV1().Pods(ns).Create(ctx, pod, dryRun())
		if err == nil || strings.Contains(err.Error(), fenceQuota) {
			return err == nil, err != nil
		}
	}
	return false, false
}

// admits reports whether pods of a scope can still be created. If a policy refuses the probe before the quota sees it,
// the quota's status has to do.
func (m *Move) admits(ctx context.Context, ns string, scope corev1.ResourceQuotaScope) bool {
	if admitted, fenced := m.probe(ctx, ns, scope); admitted || fenced {
		return admitted
	}
	quotas, err := m.Source.CoreV1().ResourceQuotas(ns).List(ctx, metav1.ListOptions{})
	return err != nil || !slices.ContainsFunc(quotas.Items, func(q corev1.ResourceQuota) bool {
		return strings.HasPrefix(q.Name, fenceQuota) && slices.Contains(q.Spec.Scopes, scope) && len(q.Status.Hard) > 0
	})
}

// stopSource returns when no pod but the readers runs in the namespaces, and none can be created.
func (m *Move) stopSource(ctx context.Context) error {
	if err := m.fence(ctx, fenceQuota, corev1.ResourceQuotaScopeNotTerminating); err != nil {
		return err
	}
	return m.Box.Await(ctx, func() error {
		pods, err := m.running(ctx)
		for _, ns := range m.Record.Namespaces {
			err = errors.Join(err, m.suspend(ctx, ns, true))
		}
		// All are saved before the first is deleted, which may be a webhook that sees Secrets.
		for _, step := range []func(context.Context, *corev1.Pod) error{m.savePod, m.deletePod} {
			for i := 0; i < len(pods) && err == nil; i++ {
				err = step(ctx, &pods[i])
			}
		}
		if err != nil || len(pods) == 0 {
			return err
		}
		return intake.Pendingf("pod %s/%s still runs in the source; if its node is off, delete it with --force", pods[0].Namespace, pods[0].Name)
	})
}

// sealSource fails if a pod has run while the volumes were copied, and keeps out those that the fence admits.
func (m *Move) sealSource(ctx context.Context) error {
	if err := errors.Join(m.fence(ctx, sealQuota, corev1.ResourceQuotaScopeTerminating), m.removeReaders(ctx)); err != nil {
		return err
	}
	pods, err := m.running(ctx)
	if len(pods) > 0 {
		return fmt.Errorf("pod %s/%s has started in the source during the copy: stop what creates it", pods[0].Namespace, pods[0].Name)
	}
	return err
}

func (m *Move) running(ctx context.Context) (pods []corev1.Pod, err error) {
	for _, ns := range m.Record.Namespaces {
		list, err := m.Source.CoreV1().Pods(ns).List(ctx, metav1.ListOptions{LabelSelector: "!" + readerLabel})
		if err != nil {
			return nil, err
		}
		pods = append(pods, slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return hasEnded(&p) || isStatic(&p) })...)
	}
	return pods, nil
}

// suspend suspends Jobs and CronJobs, or resumes those that it has suspended. A Job would count a deleted pod as a failure.
func (m *Move) suspend(ctx context.Context, ns string, on bool) error {
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:"true"}},"spec":{"suspend":true}}`, annotationSuspended)
	if !on {
		patch = fmt.Sprintf(`{"metadata":{"annotations":{%q:null}},"spec":{"suspend":false}}`, annotationSuspended)
	}
	return m.patchEach(ctx, ns, "batch", []string{"cronjobs", "jobs"}, func(u *unstructured.Unstructured) bool {
		if !on {
			return u.GetAnnotations()[annotationSuspended] != ""
		}
		suspended, _, _ := unstructured.NestedBool(u.Object, "spec", "suspend")
		return !suspended && outcomeOf(u) == ""
	}, patch)
}

func (m *Move) patchEach(ctx context.Context, ns, group string, resources []string, chosen func(*unstructured.Unstructured) bool, patches ...string) error {
	for _, name := range resources {
		api := m.Source.dynamic.Resource(schema.GroupVersionResource{Group: group, Version: "v1", Resource: name}).Namespace(ns)
		list, err := api.List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, u := range slices.DeleteFunc(list.Items, func(u unstructured.Unstructured) bool { return !chosen(&u) }) {
			for _, patch := range patches {
				if _, err := api.Patch(ctx, u.GetName(), types.MergePatchType, []byte(patch), metav1.PatchOptions{}); intake.IgnoreNotFound(err) != nil {
					return fmt.Errorf("change %s %s/%s in the source: %w", u.GetKind(), ns, u.GetName(), err)
				}
			}
		}
	}
	return nil
}

func (m *Move) savePod(ctx context.Context, pod *corev1.Pod) error {
	if pod.DeletionTimestamp != nil || workloadOwner(pod) != nil {
		return nil
	}
	saved := pod.DeepCopy()
	saved.APIVersion, saved.Kind, saved.ManagedFields = "v1", "Pod", nil
	data, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	secret := &corev1.Secret{Name: "skiff-pod-" + string(pod.UID), Type: savedPod, Data: map[string][]byte{"pod.json": data}}
	if _, err := m.Source.CoreV1().Secrets(pod.Namespace).Create(ctx, secret, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("save pod %s/%s in the source: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

func (m *Move) deletePod(ctx context.Context, pod *corev1.Pod) error {
	owner := workloadOwner(pod)
	if pod.DeletionTimestamp != nil {
		return nil
	}
	if owner != nil && owner.Kind == "Job" { // a suspended Job deletes its pods itself
		job, err := m.Source.BatchV1().Jobs(pod.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if intake.IgnoreNotFound(err) != nil || err == nil && ptr.Deref(job.Spec.Suspend, false) {
			return err
		}
	}
	options := metav1.NewPreconditionDeleteOptions(string(pod.UID))
	// What a bare pod owns must outlive it. The claim of an ephemeral volume cannot: its successor would refuse it.
	if metav1.GetControllerOf(pod) == nil && !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Ephemeral != nil }) {
		options.PropagationPolicy = ptr.To(metav1.DeletePropagationOrphan)
	}
	if err := m.Source.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *options); intake.IgnoreNotFound(err) != nil {
		return intake.Pendingf("delete pod %s/%s in the source: %v", pod.Namespace, pod.Name, err)
	}
	return nil
}

// podIn returns the pod that a Secret of the type savedPod has.
func podIn(secret *corev1.Secret) (*corev1.Pod, error) {
	pod := &corev1.Pod{}
	if err := json.Unmarshal(secret.Data["pod.json"], pod); err != nil {
		return nil, fmt.Errorf("read the pod in Secret %s/%s: %w", secret.Namespace, secret.Name, err)
	}
	pod.Namespace = secret.Namespace
	return pod, nil
}

// StartSource starts the namespaces in the source again. It needs nothing of the Record but their names.
func (m *Move) StartSource(ctx context.Context) error {
	err := m.removeReaders(ctx)
	// Pods come last, because they may need a webhook in another of the namespaces.
	for _, step := range []func(context.Context, string) error{m.removeFence, m.restorePods} {
		for _, ns := range m.Record.Namespaces {
			if failed := step(ctx, ns); failed != nil {
				err = errors.Join(err, fmt.Errorf("start namespace %s in the source: %w", ns, failed))
			}
		}
	}
	return err
}

func (m *Move) removeFence(ctx context.Context, ns string) error {
	for _, name := range []string{sealQuota, fenceQuota} {
		if err := m.Source.CoreV1().ResourceQuotas(ns).Delete(ctx, name, metav1.DeleteOptions{}); intake.IgnoreNotFound(err) != nil {
			return err
		}
	}
	err := m.Box.Await(ctx, func() error {
		if _, fenced := m.probe(ctx, ns, corev1.ResourceQuotaScopeNotTerminating); fenced {
			return intake.Pending("its quota is still in effect")
		}
		return nil
	})
	if err != nil {
		return err
	}
	// After many refusals, controllers wait for a quarter of an hour, unless their object changes.
	lacksPods := func(u *unstructured.Unstructured) bool {
		wanted, scalable, _ := unstructured.NestedInt64(u.Object, "spec", "replicas")
		present, _, _ := unstructured.NestedInt64(u.Object, "status", "replicas")
		return !scalable || present < wanted
	}
	touch := []string{`{"metadata":{"annotations":{"skiff/restarted":"true"}}}`, `{"metadata":{"annotations":{"skiff/restarted":null}}}`}
	return errors.Join(
		m.patchEach(ctx, ns, "apps", []string{"replicasets", "statefulsets", "daemonsets"}, lacksPods, touch...),
		m.patchEach(ctx, ns, "", []string{"replicationcontrollers"}, lacksPods, touch...), m.suspend(ctx, ns, false),
	)
}

func (m *Move) restorePods(ctx context.Context, ns string) error {
	secrets, err := m.Source.CoreV1().Secrets(ns).List(ctx, metav1.ListOptions{FieldSelector: "type=" + string(savedPod)})
	if err != nil {
		return err
	}
	for _, secret := range secrets.Items {
		pod, failed := podIn(&secret)
		if failed == nil {
			failed = m.Box.Await(ctx, func() error { return m.restorePod(ctx, pod) })
		}
		if failed == nil {
			failed = m.Source.CoreV1().Secrets(ns).Delete(ctx, secret.Name, metav1.DeleteOptions{})
		}
		err = errors.Join(err, failed)
	}
	return err
}

func (m *Move) restorePod(ctx context.Context, was *corev1.Pod) error {
	pods := m.Source.CoreV1().Pods(was.Namespace)
	if now, err := pods.Get(ctx, was.Name, metav1.GetOptions{}); err == nil && now.DeletionTimestamp == nil {
		return nil // it was never deleted, or its operator was faster
	}
	pod := &corev1.Pod{
		Name: was.Name, Labels: was.Labels, Annotations: was.Annotations, OwnerReferences: was.OwnerReferences,
		Spec: was.Spec,
	}
	pod.Spec.EphemeralContainers = nil
	if _, err := pods.Create(ctx, pod, metav1.CreateOptions{}); err != nil {
		return intake.Pendingf("create pod %s: %v", was.Name, err)
	}
	return nil
}
