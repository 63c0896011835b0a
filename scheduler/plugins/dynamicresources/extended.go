package dynamicresources

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/quantity"
	"skiff/scheduler/framework"
)

// classesFor returns the classes that provide the pod's extended resources.
func (c *cluster) classesFor(ctx context.Context, pod *framework.PodInfo) (found framework.DeviceClasses, err error) {
	for resource, amount := range pod.Requests.Scalar {
		if amount == 0 || !framework.MayBeDevice(resource) {
			continue
		}
		if err := c.watchClasses(ctx); err != nil {
			return nil, err
		}
		if class := c.classFor(string(resource)); class != nil {
			if found == nil {
				found = framework.DeviceClasses{}
			}
			found[resource] = class.Name
		}
	}
	return found, nil
}

// classFor returns the class that provides a resource, or nil. Of several, it is the newest, and then the
// first by name.
func (c *cluster) classFor(resource string) *resourcev1.DeviceClass {
	if className, ok := strings.CutPrefix(resource, resourcev1.ResourceDeviceClassPrefix); ok {
		class, _ := c.classes.Get(className)
		return class
	}
	all, _ := c.classes.List(labels.Everything()) // fails only if the cache has other objects
	all = slices.DeleteFunc(all, func(class *resourcev1.DeviceClass) bool {
		return ptr.Deref(class.Spec.ExtendedResourceName, "") != resource
	})
	if len(all) == 0 {
		return nil
	}
	return slices.MinFunc(all, func(a, b *resourcev1.DeviceClass) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
}

// extendedClaim returns the claim for the extended resources that classes provide on the node, and which
// container gets which of its requests. It returns nil if the pod needs no such claim there.
func extendedClaim(pod *corev1.Pod, classes framework.DeviceClasses, node *framework.NodeInfo) (*resourcev1.ResourceClaim, []corev1.ContainerExtendedResourceRequest) {
	if len(classes) == 0 {
		return nil, nil
	}
	b := &requestBuilder{pod: pod, containers: slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)}
	for _, resource := range slices.Sorted(maps.Keys(classes)) {
		if classes.Provide(resource, node) {
			b.add(resource, classes[resource])
		}
	}
	if len(b.requests) == 0 {
		return nil, nil
	}
	slices.SortFunc(b.requests, func(a, b resourcev1.DeviceRequest) int { return cmp.Compare(a.Name, b.Name) })
	return &resourcev1.ResourceClaim{
		// Until the claim is created, its name is for messages, and its UID for claimCache.inFlight.
		Name: "<extended-resources>", UID: pod.UID,
		Namespace: pod.Namespace, GenerateName: pod.Name + "-extended-resources-", Finalizers: []string{resourcev1.Finalizer},
		Annotations:     map[string]string{resourcev1.ExtendedResourceClaimAnnotation: "true"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}},
		Spec:            resourcev1.ResourceClaimSpec{Devices: resourcev1.DeviceClaim{Requests: b.requests}},
	}, b.mappings
}

// requestBuilder converts the resource requests of containers to requests for devices.
type requestBuilder struct {
	pod *corev1.Pod
	// containers begins with the init containers.
	containers []corev1.Container
	requests   []resourcev1.DeviceRequest
	mappings   []corev1.ContainerExtendedResourceRequest
}

// add adds the requests for one resource. Containers and sidecars have devices of their own. Other init
// containers borrow from those that start later, and share one request for what is still missing.
func (b *requestBuilder) add(resource corev1.ResourceName, class string) {
	amount := func(i int) int64 { return quantity.Amount(resource, b.containers[i].Resources.Requests[resource]) }
	use := func(i int, request string) {
		b.mappings = append(b.mappings, corev1.ContainerExtendedResourceRequest{ContainerName: b.containers[i].Name, ResourceName: string(resource), RequestName: request})
	}
	request := func(i int, count int64) {
		b.requests = append(b.requests, resourcev1.DeviceRequest{Name: b.requestName(i, resource), Exactly: &resourcev1.ExactDeviceRequest{
			DeviceClassName: class, AllocationMode: resourcev1.DeviceAllocationModeExactCount, Count: count,
		}})
	}
	var owners, borrowers []int
	for i := range b.containers {
		switch {
		case amount(i) == 0:
		case i < len(b.pod.Spec.InitContainers) && ptr.Deref(b.containers[i].RestartPolicy, "") != corev1.ContainerRestartPolicyAlways:
			borrowers = append(borrowers, i)
		default:
			owners = append(owners, i)
			request(i, amount(i))
			use(i, b.requestName(i, resource))
		}
	}
	if len(b.requests) > resourcev1.DeviceRequestsMaxSize {
		return // no claim can have that many, and the loans would take long
	}
	loans, missing, neediest := map[int][]int{}, map[int]int64{}, -1
	for _, i := range borrowers {
		missing[i] = amount(i)
		for _, owner := range owners {
			if owner > i && missing[i] > 0 {
				loans[i], missing[i] = append(loans[i], owner), missing[i]-amount(owner)
			}
		}
		if missing[i] > missing[neediest] {
			neediest = i
		}
	}
	if neediest >= 0 {
		request(neediest, missing[neediest])
	}
	for _, i := range borrowers {
		for _, owner := range loans[i] {
			use(i, b.requestName(owner, resource))
		}
		if missing[i] > 0 {
			use(i, b.requestName(neediest, resource))
		}
	}
}

// requestName returns upstream's name: the index of the container, and of the resource among its requests.
func (b *requestBuilder) requestName(container int, resource corev1.ResourceName) string {
	index := 0
	for name := range b.containers[container].Resources.Requests {
		if name < resource {
			index++
		}
	}
	return fmt.Sprintf("container-%d-request-%d", container, index)
}

// createExtendedClaim creates a claim from extendedClaim, reserves it, and names it in the pod's status.
func (p *Plugin) createExtendedClaim(ctx context.Context, pod *corev1.Pod, planned *resourcev1.ResourceClaim, allocation *resourcev1.AllocationResult, mappings []corev1.ContainerExtendedResourceRequest) (*resourcev1.ResourceClaim, error) {
	claim := planned.DeepCopy()
	claim.Name, claim.UID = "", ""
	claim, err := p.client.ResourceV1().ResourceClaims(pod.Namespace).Create(ctx, claim, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("create claim for extended resources: %w", err)
	}
	p.claims.assume(claim)
	if claim, err = p.reserve(ctx, pod, claim, allocation); err != nil {
		return nil, err
	}
	status := corev1.PodExtendedResourceClaimStatus{ResourceClaimName: claim.Name, RequestMappings: mappings}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": pod.UID}, "status": map[string]any{"extendedResourceClaimStatus": status}})
	if err == nil {
		_, err = p.client.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	}
	if err != nil {
		return nil, fmt.Errorf("name claim %s in the pod's status: %w", claim.Name, err)
	}
	return claim, nil
}

func isExtendedClaimOf(pod *corev1.Pod, claim *resourcev1.ResourceClaim) bool {
	return claim.Namespace == pod.Namespace && metav1.IsControlledBy(claim, pod) && claim.Annotations[resourcev1.ExtendedResourceClaimAnnotation] == "true"
}

// leftovers returns the claims for extended resources that attempts to bind the pod have created.
func (p *Plugin) leftovers(pod *corev1.Pod) []*resourcev1.ResourceClaim {
	return p.claims.filter(func(claim *resourcev1.ResourceClaim) bool { return isExtendedClaimOf(pod, claim) })
}

// deleteLeftovers cleans up after an attempt that was interrupted, for example by a restart.
func (p *Plugin) deleteLeftovers(ctx context.Context, pod *corev1.Pod) error {
	for _, claim := range p.leftovers(pod) {
		if err := p.checkUnbound(ctx, pod); err != nil {
			return err
		}
		if err := p.release(ctx, pod, claim); err != nil {
			return err
		}
	}
	return nil
}
