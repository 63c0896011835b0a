package disruption

import (
	"context"
	"fmt"
	"slices"
	"strings"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/server/controllers/reconcile"
)

// scaleFinder finds the desired size of a pod's controller.
type scaleFinder struct {
	rs  appslisters.ReplicaSetLister
	rc  corelisters.ReplicationControllerLister
	sts appslisters.StatefulSetLister
	dep appslisters.DeploymentLister
	// client reads the scale subresource of other kinds.
	client kubernetes.Interface
}

// find returns the controller's desired size and UID. For a ReplicaSet of a Deployment, both are
// those of the Deployment. An empty UID means that the controller was not found.
func (s scaleFinder) find(ctx context.Context, ns string, ref *metav1.OwnerReference) (int32, types.UID, error) {
	kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
	var size *int32
	var uid types.UID
	var err error
	switch kind.GroupKind() {
	case schema.GroupKind{Group: "apps", Kind: "ReplicaSet"}:
		return s.findReplicaSet(ns, ref)
	case schema.GroupKind{Group: "apps", Kind: "StatefulSet"}:
		o, gerr := s.sts.StatefulSets(ns).Get(ref.Name)
		if err = gerr; err == nil {
			size, uid = o.Spec.Replicas, o.UID
		}
	case schema.GroupKind{Kind: "ReplicationController"}:
		o, gerr := s.rc.ReplicationControllers(ns).Get(ref.Name)
		if err = gerr; err == nil {
			size, uid = o.Spec.Replicas, o.UID
		}
	default:
		return s.findScale(ctx, ns, kind, ref)
	}
	if apierrors.IsNotFound(err) || err == nil && uid != ref.UID {
		return 0, "", nil
	}
	if err != nil || size == nil {
		return 0, uid, err
	}
	return *size, uid, nil
}

// findScale reads the size of any controller that has a scale subresource, such as a custom resource.
func (s scaleFinder) findScale(ctx context.Context, ns string, kind schema.GroupVersionKind, ref *metav1.OwnerReference) (int32, types.UID, error) {
	list, err := s.client.Discovery().ServerResourcesForGroupVersionWithContext(ctx, kind.GroupVersion().String())
	if apierrors.IsNotFound(err) {
		list = &metav1.APIResourceList{}
	} else if err != nil {
		return 0, "", err
	}
	i := slices.IndexFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Kind == kind.Kind && !strings.Contains(r.Name, "/") })
	if i < 0 {
		return 0, "", fmt.Errorf("no matches for kind %q in version %q", kind.Kind, kind.GroupVersion())
	}
	resource := schema.GroupResource{Group: kind.Group, Resource: list.APIResources[i].Name}
	if !slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == resource.Resource+"/scale" }) {
		return 0, "", fmt.Errorf("%s does not implement the scale subresource", resource)
	}
	// Name rejects names that lead to another path: anybody who creates a pod chooses them.
	scale := &autoscalingv1.Scale{}
	err = s.client.CoreV1().RESTClient().Get().AbsPath("/apis", kind.Group, kind.Version).
		Namespace(ns).Resource(resource.Resource).Name(ref.Name).SubResource("scale").Do(ctx).Into(scale)
	if err != nil || scale.UID != ref.UID {
		return 0, "", reconcile.IgnoreNotFound(err)
	}
	return scale.Spec.Replicas, scale.UID, nil
}

func (s scaleFinder) findReplicaSet(ns string, ref *metav1.OwnerReference) (int32, types.UID, error) {
	rs, err := s.rs.ReplicaSets(ns).Get(ref.Name)
	if apierrors.IsNotFound(err) || err == nil && rs.UID != ref.UID {
		return 0, "", nil
	}
	if err != nil {
		return 0, "", err
	}
	owner := metav1.GetControllerOfNoCopy(rs)
	if owner == nil || owner.Kind != "Deployment" {
		return *rs.Spec.Replicas, rs.UID, nil
	}
	d, err := s.dep.Deployments(ns).Get(owner.Name)
	if apierrors.IsNotFound(err) || err == nil && d.UID != owner.UID {
		return *rs.Spec.Replicas, rs.UID, nil
	}
	if err != nil {
		return 0, "", err
	}
	return *d.Spec.Replicas, d.UID, nil
}
