package resourceclaim

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// syncPod creates the pod's claims from their templates, and records their names in its status.
func (r *reconciler) syncPod(ctx context.Context, namespace, name string) error {
	pod, err := r.pods.Pods(namespace).Get(name)
	if err != nil || !pods.IsActive(pod) {
		return reconcile.IgnoreNotFound(err)
	}
	if size := r.templatesSize(pod); size > maxTemplatesSize {
		r.events.Eventf(pod, corev1.EventTypeWarning, "FailedResourceClaimCreation",
			"The pod's resource claim templates have %d bytes together, the limit is %d. Move their configuration into a DeviceClass, or create the claims yourself", size, maxTemplatesSize)
		return nil // a change of a template triggers a reconcile
	}
	var created []corev1.PodResourceClaimStatus
	for i := range pod.Spec.ResourceClaims {
		entry := &pod.Spec.ResourceClaims[i]
		claim, err := r.ensureClaim(ctx, pod, entry)
		if err != nil {
			r.events.Eventf(pod, corev1.EventTypeWarning, "FailedResourceClaimCreation", "PodResourceClaim %s: %v", entry.Name, err)
			if errors.As(err, &missingTemplateError{}) {
				return nil // its creation triggers a reconcile
			}
			return fmt.Errorf("pod resource claim %s: %w", entry.Name, err)
		}
		if claim != nil {
			created = append(created, corev1.PodResourceClaimStatus{Name: entry.Name, ResourceClaimName: &claim.Name})
		}
	}
	if len(created) == 0 {
		return r.reserveClaims(ctx, pod)
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": pod.UID}, "status": map[string]any{"resourceClaimStatuses": created}})
	if err != nil {
		return err
	}
	_, err = r.client.CoreV1().Pods(namespace).Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{FieldManager: "ResourceClaimController"}, "status")
	return reconcile.IgnoreNotFound(err)
}

// maxTemplatesSize limits the bytes of the claims that are created for a pod. A small Deployment would otherwise fill
// the store with copies of a large template.
const maxTemplatesSize = 64 << 10

// templatesSize returns the bytes that the pod's claims get from their templates.
func (r *reconciler) templatesSize(pod *corev1.Pod) (size int) {
	for _, entry := range pod.Spec.ResourceClaims {
		if name := entry.ResourceClaimTemplateName; name != nil {
			if template, err := r.templates.ResourceClaimTemplates(pod.Namespace).Get(*name); err == nil {
				size += template.Spec.Size()
			}
		}
	}
	return size
}

type missingTemplateError struct{ error }

// ensureClaim returns the claim that the pod's status has to name for an entry of spec.resourceClaims, or
// nil if the status needs no change.
func (r *reconciler) ensureClaim(ctx context.Context, pod *corev1.Pod, entry *corev1.PodResourceClaim) (*resourcev1.ResourceClaim, error) {
	if entry.ResourceClaimTemplateName == nil {
		return nil, nil
	}
	if name, _, err := resourceclaim.Name(pod, entry); err == nil {
		if name == nil { // the status says that no claim is needed
			return nil, nil
		}
		claim, err := r.getClaim(ctx, pod.Namespace, *name)
		if err != nil || claim != nil && metav1.IsControlledBy(claim, pod) {
			return nil, err
		}
	}
	for attempt := range maxNameAttempts {
		name := claimName(pod, entry.Name, attempt)
		claim, err := r.getClaim(ctx, pod.Namespace, name)
		switch {
		case err != nil:
			return nil, err
		case claim == nil:
			return r.createClaim(ctx, pod, entry, name)
		case metav1.IsControlledBy(claim, pod) && claim.Annotations[resourcev1.PodResourceClaimAnnotation] == entry.Name:
			return claim, nil
		}
	}
	return nil, errors.New("all names for the ResourceClaim are taken")
}

// getClaim returns nil if the claim does not exist.
func (r *reconciler) getClaim(ctx context.Context, namespace, name string) (*resourcev1.ResourceClaim, error) {
	claim, err := r.claims.ResourceClaims(namespace).Get(name)
	if apierrors.IsNotFound(err) { // it may be too new for the informer
		claim, err = r.client.ResourceV1().ResourceClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	}
	if err != nil {
		return nil, reconcile.IgnoreNotFound(err)
	}
	return claim, nil
}

func (r *reconciler) createClaim(ctx context.Context, pod *corev1.Pod, entry *corev1.PodResourceClaim, name string) (*resourcev1.ResourceClaim, error) {
	template, err := r.templates.ResourceClaimTemplates(pod.Namespace).Get(*entry.ResourceClaimTemplateName)
	if err != nil {
		return nil, missingTemplateError{fmt.Errorf("resource claim template %q: %w", *entry.ResourceClaimTemplateName, err)}
	}
	claim := &resourcev1.ResourceClaim{
		Name: name, Labels: template.Spec.Labels, Annotations: maps.Clone(template.Spec.Annotations),
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}},
		Spec:            template.Spec.Spec,
	}
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, resourcev1.PodResourceClaimAnnotation, entry.Name)
	if claim, err = r.client.ResourceV1().ResourceClaims(pod.Namespace).Create(ctx, claim, metav1.CreateOptions{}); err != nil {
		return nil, fmt.Errorf("create ResourceClaim %s: %w", name, err)
	}
	return claim, nil
}

const (
	maxNameAttempts = 8
	// maxNamePrefix keeps names short enough for the value of a label.
	maxNamePrefix = 55
)

// claimName returns a name that looks like a generated one, but follows from the pod's UID. So a claim
// is not created twice if the controller is interrupted before it has written the pod's status.
func claimName(pod *corev1.Pod, entry string, attempt int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", pod.UID, entry, attempt))
	suffix := make([]byte, 5)
	for i := range suffix {
		suffix[i] = sum[i] & 0x7f // SafeEncodeString takes characters, not bytes
	}
	name := pod.Name
	if total := len(name) + len(entry); total > maxNamePrefix {
		shorten := func(s string) string { return strings.TrimRight(s[:max(len(s)*maxNamePrefix/total, 1)], ".") }
		name, entry = shorten(name), shorten(entry)
	}
	return name + "-" + entry + "-" + rand.SafeEncodeString(string(suffix))
}

// reserveClaims reserves the allocated claims of a pod that was assigned to its node without the
// scheduler. The kubelet does not start it before.
func (r *reconciler) reserveClaims(ctx context.Context, pod *corev1.Pod) error {
	if pod.Spec.NodeName == "" {
		return nil
	}
	for name, mustOwn := range resourceclaim.PodClaims(pod) {
		claim, err := r.claims.ResourceClaims(pod.Namespace).Get(name)
		if err != nil || mustOwn && !metav1.IsControlledBy(claim, pod) || claim.Status.Allocation == nil || claim.DeletionTimestamp != nil ||
			resourceclaim.IsReservedForPod(pod, claim, false) || len(claim.Status.ReservedFor) >= resourcev1.ResourceClaimReservedForMaxSize {
			continue // a change of the claim triggers a reconcile
		}
		claim = claim.DeepCopy()
		claim.Status.ReservedFor = append(claim.Status.ReservedFor, resourcev1.ResourceClaimConsumerReference{Resource: "pods", Name: pod.Name, UID: pod.UID})
		if _, err := r.client.ResourceV1().ResourceClaims(pod.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{}); err != nil {
			return fmt.Errorf("reserve claim %s: %w", name, err)
		}
	}
	return nil
}
