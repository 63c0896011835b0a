package quota

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/validation/path"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"
	"k8s.io/client-go/kubernetes"
)

var resourceClaims = &Evaluator{
	Resource: resourcev1.Resource("resourceclaims"),
	Reads:    []schema.GroupResource{resourcev1.Resource("deviceclasses")},
	tracks: func(name corev1.ResourceName) bool {
		return strings.HasSuffix(string(name), corev1.ResourceClaimsPerClass) || isExtendedRequest(name)
	},
	usage: func(ctx context.Context, m *Meter, obj runtime.Object) (corev1.ResourceList, error) {
		return m.resourceClaimUsage(ctx, obj.(*resourcev1.ResourceClaim))
	},
	// The spec is immutable, but the owner and the annotation that exempt a claim are not.
	chargesUpdate: func(subresource string, _, _ runtime.Object) bool { return subresource == "" },
	list: func(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error) {
		return c.ResourceV1().ResourceClaims(namespace).List(ctx, metav1.ListOptions{})
	},
}

// resourceClaimUsage counts a claim's devices by class. They also count as the extended resources by
// which pods can request the class (KEP-5004), unless the claim's pod has been charged for them.
func (m *Meter) resourceClaimUsage(ctx context.Context, claim *resourcev1.ResourceClaim) (corev1.ResourceList, error) {
	if err := m.readDeviceClasses(ctx); err != nil {
		return nil, err
	}
	charged, err := m.ownerUsage(ctx, claim)
	if err != nil {
		return nil, fmt.Errorf("read the pod of resource claim %s: %w", claim.Name, err)
	}
	usage, extended := corev1.ResourceList{}, corev1.ResourceList{}
	for class, n := range devices(claim) {
		usage[class+corev1.ResourceName(corev1.ResourceClaimsPerClass)] = n
		extended[corev1.ResourceName(corev1.ResourceImplicitExtendedClaimsPerClass)+class] = n
		if name := m.extendedResources[string(class)]; name != "" {
			extended = quotav1.Add(extended, corev1.ResourceList{corev1.ResourceName(requestsPrefix + name): n})
		}
	}
	return quotav1.Add(usage, quotav1.RemoveZeros(quotav1.SubtractWithNonNegativeResult(extended, charged))), nil
}

// devices returns the largest number of devices that the claim can get, by class.
func devices(claim *resourcev1.ResourceClaim) corev1.ResourceList {
	most := func(class string, mode resourcev1.DeviceAllocationMode, count int64) corev1.ResourceList {
		if mode == resourcev1.DeviceAllocationModeAll {
			count = resourcev1.AllocationResultsMaxSize
		}
		return corev1.ResourceList{corev1.ResourceName(class): number(max(count, 0))}
	}
	var all corev1.ResourceList
	for _, r := range claim.Spec.Devices.Requests {
		var request corev1.ResourceList
		if e := r.Exactly; e != nil {
			request = most(e.DeviceClassName, e.AllocationMode, e.Count)
		}
		for _, s := range r.FirstAvailable {
			request = quotav1.Max(request, most(s.DeviceClassName, s.AllocationMode, s.Count))
		}
		all = quotav1.Add(all, request)
	}
	return all
}

func (m *Meter) readDeviceClasses(ctx context.Context) error {
	if m.extendedResources != nil {
		return nil
	}
	classes, err := m.client.ResourceV1().DeviceClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list device classes: %w", err)
	}
	m.extendedResources = map[string]string{}
	for _, c := range classes.Items {
		if c.Spec.ExtendedResourceName != nil {
			m.extendedResources[c.Name] = *c.Spec.ExtendedResourceName
		}
	}
	return nil
}

// ownerUsage returns the usage of the pod for whose extended resources the scheduler has made the
// claim, nil for other claims. Anybody can write such a claim, so only one per pod is accepted.
func (m *Meter) ownerUsage(ctx context.Context, claim *resourcev1.ResourceClaim) (corev1.ResourceList, error) {
	owner := podOf(claim)
	if owner == nil || path.IsValidPathSegmentName(owner.Name) != nil {
		return nil, nil
	}
	// Upstream's role for the controller of quotas may list everything, but get nothing.
	named := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, owner.Name).String()}
	pods, err := m.client.CoreV1().Pods(claim.Namespace).List(ctx, named)
	if err != nil || len(pods.Items) == 0 || pods.Items[0].UID != owner.UID {
		return nil, err
	}
	pod := &pods.Items[0]
	if s := pod.Status.ExtendedResourceClaimStatus; s != nil {
		if s.ResourceClaimName != claim.Name {
			return nil, nil
		}
		return m.podUsage(pod), nil
	}
	if err := m.readFirstClaims(ctx, claim.Namespace); err != nil {
		return nil, err
	}
	// Only stored claims count: one that is being written must not displace a claim that is exempt already.
	if first := m.firstClaims[pod.UID]; first != nil && first.Name != claim.Name {
		return nil, nil
	}
	return m.podUsage(pod), nil
}

func (m *Meter) readFirstClaims(ctx context.Context, namespace string) error {
	if m.firstClaims != nil {
		return nil
	}
	claims, err := m.client.ResourceV1().ResourceClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	m.firstClaims = map[types.UID]*resourcev1.ResourceClaim{}
	for i := range claims.Items {
		c := &claims.Items[i]
		if pod := podOf(c); pod != nil && (m.firstClaims[pod.UID] == nil || isOlder(c, m.firstClaims[pod.UID])) {
			m.firstClaims[pod.UID] = c
		}
	}
	return nil
}

func isOlder(a, b *resourcev1.ResourceClaim) bool {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name)) < 0
}

func podOf(claim *resourcev1.ResourceClaim) *metav1.OwnerReference {
	owner := metav1.GetControllerOfNoCopy(claim)
	if claim.Annotations[resourcev1.ExtendedResourceClaimAnnotation] != "true" || owner == nil || owner.APIVersion != "v1" || owner.Kind != "Pod" {
		return nil
	}
	return owner
}
